import CoordinatorCore
import Domain
import Settings

extension RunSettings {
  /// The part of `cluster.yaml` that the state machine needs.
  init(_ settings: ClusterSettings, kernelSet: String?) throws {
    self.init(
      run: settings.run, method: settings.method, prompts: try settings.loadPrompts(),
      roles: settings.roles, pretrain: settings.pretrain, finetune: settings.finetune,
      kernelSet: kernelSet, timing: settings.timing)
    if settings.engine?.serve != nil {
      hasExternalEngine = true
      // A GPU server handles hundreds of concurrent requests.
      limits.heldJobsMax = 512
    }
    if settings.classifier == nil {
      finetune.inferencePrecision = settings.task?.studentPrecision ?? .f32
    }
    fineTuningCommand = settings.engine?.train
    dependsOnKernels = !settings.isExternal(.student)
    // A task's verdict accounts for the images that the teacher has not answered.
    badRecordShare = max(settings.reading.badRecords, settings.task == nil ? 0 : 0.5)
    scores = settings.scores
    answers = settings.answers
    (minPretrainSteps, minFinetuneSteps) = (settings.minSteps.pretrain, settings.minSteps.finetune)
  }
}
