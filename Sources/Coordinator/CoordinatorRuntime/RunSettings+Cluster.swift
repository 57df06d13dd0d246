import ChatTemplates
import CoordinatorCore
import Distillation
import Domain
import Settings
import Tasks

extension RunSettings {
  /// The part of `cluster.yaml` that the state machine needs.
  init(_ settings: ClusterSettings, kernelSet: String?) throws {
    let temperature = settings.method.temperature
    func role(_ maxTokens: Int) -> RoleSampling {
      RoleSampling(temperature: temperature, maxTokens: maxTokens)
    }
    var timing = Timing()
    timing.heartbeatEvery = settings.timing.heartbeat
    timing.suspectAfter = settings.timing.suspectAfter
    timing.goneAfter = settings.timing.goneAfter
    timing.leaseDuration = settings.timing.lease
    timing.firstStepPatience = settings.timing.firstStep
    self.init(
      run: settings.run, method: settings.method,
      prompts: try settings.loadPrompts(),
      teacherTemplate: settings.models.teacher.chatTemplate,
      studentTemplate: settings.models.student.chatTemplate,
      teacher: role(settings.maxTokens.answer), student: role(settings.maxTokens.answer),
      judge: role(settings.maxTokens.judge), augmentor: role(settings.maxTokens.instruction),
      pretrain: settings.pretrain, finetune: settings.finetune, kernelSet: kernelSet, timing: timing
    )
    teacherPrecision = settings.models.teacher.precision
    studentPrecision = settings.models.student.precision
    judgeFormat = settings.judge.map { ModelFormat($0.chatTemplate, $0.precision) }
    augmentorFormat = settings.augmentor.map { ModelFormat($0.chatTemplate, $0.precision) }
    if settings.engine?.serve != nil {
      hasExternalEngine = true
      // A GPU server handles hundreds of concurrent requests.
      limits.heldJobsMax = 512
      (teacherTemplate, studentTemplate) = (.messages, .messages)
      judgeFormat?.template = .messages
      augmentorFormat?.template = .messages
    }
    fineTuningCommand = settings.engine?.train
    dependsOnKernels = !settings.isExternal(.student)
    badRecordShare = settings.reading.badRecords
    scores = settings.scores
    answers = settings.answers
    (minPretrainSteps, minFinetuneSteps) = (settings.minSteps.pretrain, settings.minSteps.finetune)
    guard let given = settings.task else { return }
    let (definition, precision) = (given.definition, given.studentPrecision ?? studentPrecision)
    prompts.system = ""
    task = TaskPrompts(
      teacher: definition.prompt(in: teacherTemplate, teacherPrecision),
      untrained: definition.prompt(in: studentTemplate, precision),
      student: definition.prompt(in: studentTemplate, precision, isFineTuned: true))
  }
}
