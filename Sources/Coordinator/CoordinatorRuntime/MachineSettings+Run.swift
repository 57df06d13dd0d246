import ComdCoordinatorCore
import ComdDomain
import ComdSettings

extension MachineSettings {
  /// The part of `cluster.yaml` that the state machine needs.
  init(_ settings: RunSettings, kernelSet: String?) {
    self.init(run: settings.run)
    self.kernelSet = kernelSet
    timing = settings.timing
    servedModels = Set(settings.endpoints.values.map(\.digest)).sorted()
    if settings.engine?.serve != nil {
      engine = .server
      // A GPU server handles hundreds of concurrent requests.
      limits.heldJobsMax = 512
    }
    use(settings.device)
    fineTuningCommand = settings.engine?.train
    dependsOnKernels = engine == .torch || !settings.isExternal(.student)
    toleratedFailureShare = settings.toleratedFailureShare
  }

  mutating func use(_ device: Device) {
    guard device.usesTorch else { return }
    engine = .torch
    limits.heldJobsMax = 2 * device.torchBatchSize
  }
}
