import ComdBackends
import ComdChat
import ComdCoordinatorCore
import ComdCoordinatorRuntime
import ComdData
import ComdMessages
import ComdOpenEndedRules
import ComdSettings
import ComdSharedRules
import ComdStore
import Logging

/// An evaluation set, for scoring and as questions for the models.
package struct LoadedEvaluationSet {
  var scored: ComdData.EvaluationSet
  var asked: EvaluationQuestions
  /// The same questions, scored by the most likely option letter; nil unless all are multiple
  /// choice. This credits a correct answer however the model would have worded it.
  var likelihood: EvaluationQuestions? {
    var set = asked
    set.name += "-likelihood"
    for (index, item) in scored.items.enumerated() {
      guard case .choice(_, let choices) = item.expected, choices.count > 1 else { return nil }
      set.items[index].choices = Array(letters.prefix(choices.count))
      set.teacherItems?[index].choices = Array(letters.prefix(choices.count))
    }
    return set
  }
  /// Questions that were read.
  var total: Int
  var skipped: SkippedRecords
}

/// The questions of an evaluation set that a run uses, fixed when the run starts.
///
/// Answers are stored by question index, so the list must not change if an image is later fixed or
/// corrupted.
private struct KeptQuestions: Codable {
  /// The index of each question in its file, from 0.
  var places: [Int]
  var asked: EvaluationQuestions
}

extension Preparation {
  /// Skips, for all models, any question whose image is unreadable or that is too long for one of
  /// them.
  func readEvaluationSet(
    _ evaluation: EvaluationSettings, titled title: String,
    for models: PromptedModels
  ) throws -> LoadedEvaluationSet {
    var set = try readEvaluation(evaluation.name, at: evaluation.path)
    let all = set.items
    let chosen = set.places(limit: evaluation.limit)
    let folderOfImages = ImageFolder(set.imageFolder, roots: settings.reading.imageRoots)
    let digests = fileDigests.digests(
      ofImages: chosen.flatMap { all[$0].images }, in: folderOfImages)
    var skipped = SkippedRecords(phase: title)
    let kept: KeptQuestions? =
      try store.hasFixedInputs() ? store.largeValue(Fact.evaluation(title)) : nil
    if let kept, kept.places.allSatisfy(all.indices.contains) {
      set.items = kept.places.map { all[$0] }
      return LoadedEvaluationSet(
        scored: set, asked: kept.asked, total: chosen.count, skipped: skipped)
    }
    // Nil for an endpoint, and for a model that comd does not open.
    let types = [ModelRole.student, .teacher].map { role -> String? in
      models.first { $0.0.path == settings.model(of: role)?.path }?.0.modelType
    }
    var places: [Int] = []
    var student: [EvaluationQuestion] = []
    var teacher: [EvaluationQuestion] = []
    for place in chosen {
      do throws(DataProblem.Kind) {
        var images: [Digest] = []
        for name in all[place].images {
          if let digest = try digests[FileName(name)]?.get() { images.append(digest) }
        }
        let prompts = types.map { all[place].prompt(PromptStyle(modelType: $0)) }
        for text in Set(prompts.map { $0.text + ($0.answerPrefix ?? "") }).sorted() {
          let messages = all[place].messages(asking: text, images: images)
          if let problem = tooLong(messages, for: models) { throw problem }
        }
        let questions = prompts.map {
          var question = EvaluationQuestion(
            images: images, text: $0.text, answerPrefix: $0.answerPrefix)
          question.messages = all[place].messages(asking: $0.text, images: images)
          return question
        }
        places.append(place)
        student.append(questions[0])
        teacher.append(questions[1])
      } catch {
        skipped.add(DataProblem(file: evaluation.path, record: place + 1, error))
      }
    }
    try skipped.finish(of: chosen.count, atMost: settings.reading.badRecords, in: folder, log)
    if places.isEmpty {
      throw PreparationError.data(DataProblem(file: evaluation.path, .noRecords))
    }
    var asked = EvaluationQuestions(
      name: title, items: student,
      sampling: RoleSampling(
        temperature: evaluation.temperature, maxTokens: settings.maxTokens.answer))
    asked.teacherItems = teacher == student ? nil : teacher
    try store.setLargeValue(Fact.evaluation(title), KeptQuestions(places: places, asked: asked))
    set.items = places.map { all[$0] }
    logDifferences(set, asked, modelTypes: types)
    return LoadedEvaluationSet(scored: set, asked: asked, total: chosen.count, skipped: skipped)
  }

  /// Logs a benchmark's metric, and where the run departs from VLMEvalKit.
  private func logDifferences(
    _ set: ComdData.EvaluationSet, _ asked: EvaluationQuestions, modelTypes: [String?]
  ) {
    guard set.items.contains(where: { $0.source != nil }) else { return }
    var notes = ["scored by \(metricName(of: set.items))"] + set.notes
    notes += Set(modelTypes.flatMap { set.promptNotes(modelType: $0) }).sorted()
    if [settings.roles.teacher.template, settings.roles.student.template].contains(where: {
      !prompts.system(in: $0).isEmpty
    }) {
      notes.append("asked with the run's system prompt, unlike in VLMEvalKit")
    }
    if asked.sampling.temperature > 0 {
      notes.append("sampled at temperature \(asked.sampling.temperature), unlike in VLMEvalKit")
    }
    if settings.engine?.serve != nil,
      modelTypes.contains(where: { PromptStyle(modelType: $0) == .smolVLM })
    {
      notes.append("an external engine cannot prefill `Answer:`, as VLMEvalKit does for SmolVLM")
    }
    for note in notes { log.notice("\(asked.name): \(note)") }
  }
}
