import CoordinatorCore
import Distillation
import Domain
import Foundation
import Hashing
import Settings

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
      run: settings.run, method: settings.method, prompts: try settings.loadPrompts(),
      teacherTemplate: settings.models.teacher.conversation,
      studentTemplate: settings.models.student.conversation,
      teacher: role(settings.maxTokens.answer), student: role(settings.maxTokens.answer),
      judge: role(settings.maxTokens.judge), augmentor: role(settings.maxTokens.instruction),
      pretrain: settings.pretrain, tune: settings.tune, kernelSet: kernelSet, timing: timing)
    teacherPrecision = settings.models.teacher.precision
    studentPrecision = settings.models.student.precision
    judgeFormat = settings.judge.map { ModelFormat($0.conversation, $0.precision) }
    augmentorFormat = settings.augmentor.map { ModelFormat($0.conversation, $0.precision) }
    if settings.engine?.serve != nil {
      hasOutsideAnswers = true
      // A server on a GPU answers hundreds of questions at once.
      limits.heldJobsMax = 512
      (teacherTemplate, studentTemplate) = (.messages, .messages)
      judgeFormat?.template = .messages
      augmentorFormat?.template = .messages
    }
    tuningCommand = settings.engine?.train
    dependsOnKernels = !settings.isOutside(.student)
    badRecordShare = settings.reading.badRecords
    scores = settings.scores
  }
}

extension ClusterSettings {
  /// Digests of the settings that the run's results depend on, by their key in the settings file.
  ///
  /// Files count by name and not by folder, so that a run can move to another machine. That models
  /// are the same is checked by their contents.
  var methodDigests: [String: String] {
    var settings = self
    func name(_ path: String) -> String { URL(filePath: path).lastPathComponent }
    settings.models.teacher.path = ""
    settings.models.student.path = ""
    settings.judge?.path = ""
    settings.augmentor?.path = ""
    let endpoints = endpoints.map { "\($0.key) \($0.value.digest)" }.sorted()
    settings.data.instructions = name(data.instructions)
    settings.data.images = name(data.images)
    settings.data.captions = data.captions.map(name)
    settings.data.conversations = data.conversations.map(name)
    for index in evaluate.indices { settings.evaluate[index].path = name(evaluate[index].path) }
    let parts: [String: Any] = [
      "models": settings.models, "models.judge": settings.judge as Any,
      "models.augmentor": settings.augmentor as Any, "models.endpoint": endpoints,
      "data": settings.data, "data.encoding": reading.encoding,
      "method": method, "method.scores": scores, "method.taught": taught,
      "method.samples": samples, "method.pictures": pictures, "tokens_max": maxTokens,
      "pretrain": pretrain, "tune": tune, "noun_phrases": nounPhrases,
      "prompts": prompts.map(name) as Any,
      "evaluate": settings.evaluate,
      // The commands may have to be mended.
      "engine": [engine?.serve != nil, engine?.train != nil],
    ]
    return parts.mapValues { Digest(hashing: String(describing: $0).utf8).hex }
  }
}
