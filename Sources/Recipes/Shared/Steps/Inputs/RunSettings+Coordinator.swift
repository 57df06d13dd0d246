import ComdClients
import ComdCoordinatorCore
package import ComdCoordinatorRuntime
import ComdMessages
package import ComdSettings
import ComdSharedRules
import ComdStore
package import Logging

// The parts of a run's settings that its coordinator is given.

extension CoordinatorService {
  /// The coordinator of a run.
  package init(
    settings: RunSettings, runFolder: String, keysFolder: String, allowsOtherPorts: Bool = false,
    log: Logger, makeProgram: @escaping @Sendable (OpenedRun) throws -> any RunProgram
  ) {
    let run = CoordinatedRun(
      machine: MachineSettings(settings), services: settings.services, format: .run,
      images: settings.data.images, verifiedShare: settings[\.verify],
      unverifiable: settings.unverifiable)
    self.init(
      run, at: settings.coordinator, runFolder: runFolder, keysFolder: keysFolder,
      allowsOtherPorts: allowsOtherPorts, log: log, makeProgram: makeProgram)
  }
}

extension RunSettings {
  package var services: ServiceSettings {
    // The judge and the augmentor are the teacher, unless they are separate models.
    let teacherRoles = ModelRole.allCases.filter { $0 == .teacher || model(of: $0) == nil }
    return ServiceSettings(
      endpoints: endpoints, teacherRoles: teacherRoles, requestLimit: method.maxTeacherRequests,
      spareRequests: spareTeacherRequests, budget: budget)
  }
}

extension MachineSettings {
  /// The part of `cluster.yaml` that the state machine needs.
  init(_ settings: RunSettings) {
    self.init(run: settings.run)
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
}
