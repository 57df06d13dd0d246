import ChatTemplates
import CoordinatorCore
import Datasets
import Distillation
import Domain
import Foundation
import BlobStore
import Logging
import PromptEncoding
import Settings
import Store

/// An evaluation set, for scoring and as questions for the models.
struct LoadedEvaluationSet {
  var scored: Datasets.EvaluationSet
  var asked: EvaluationQuestions
  /// The same questions, scored by the most likely option letter; nil unless all are multiple
  /// choice. This credits a correct answer however the model would have worded it.
  var likelihood: EvaluationQuestions? {
    var set = asked
    set.name += "-likelihood"
    for (index, item) in scored.items.enumerated() {
      guard case .choice(_, let choices) = item.expected, choices.count > 1 else { return nil }
      set.items[index].choices = Array(letters.prefix(choices.count))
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
    for models: [(CheckedModel, ChatTemplate)]
  ) throws -> LoadedEvaluationSet {
    var set = try readEvaluation(evaluation.name, at: evaluation.path)
    let all = evaluation.limit.map { Array(set.items.prefix($0)) } ?? set.items
    let images = ImageFolder(set.imageFolder, roots: settings.reading.imageRoots)
    let digests = fileDigests.digests(ofImages: all.compactMap(\.image), in: images)
    var skipped = SkippedRecords(phase: title)
    if let kept = try keptQuestions(title), kept.places.allSatisfy(all.indices.contains) {
      set.items = kept.places.map { all[$0] }
      return LoadedEvaluationSet(scored: set, asked: kept.asked, total: all.count, skipped: skipped)
    }
    var places: [Int] = []
    var items: [EvaluationQuestion] = []
    for (place, item) in all.enumerated() {
      do throws(DataProblem.Kind) {
        let image = try item.image.flatMap { digests[FileName($0)] }?.get()
        let question = EvaluationQuestion(image: image, text: item.question)
        if let problem = tooLong(question.messages, for: models) { throw problem }
        places.append(place)
        items.append(question)
      } catch {
        skipped.add(DataProblem(file: evaluation.path, record: place + 1, error))
      }
    }
    try skipped.finish(of: all.count, atMost: settings.reading.badRecords, in: folder, log)
    if items.isEmpty {
      throw PreparationError.data(DataProblem(file: evaluation.path, .noRecords))
    }
    let asked = EvaluationQuestions(
      name: title, items: items,
      sampling: RoleSampling(
        temperature: evaluation.temperature, maxTokens: settings.maxTokens.answer))
    try store.setLargeValue(Fact.evaluation(title), KeptQuestions(places: places, asked: asked))
    set.items = places.map { all[$0] }
    return LoadedEvaluationSet(scored: set, asked: asked, total: all.count, skipped: skipped)
  }

  static let validationTitle = "held-out"

  /// The validation set, fixed when the run starts; nil if there is none.
  func validationSet(
    _ questions: [InstructionDraft]
  ) throws -> (asked: EvaluationQuestions, scored: Datasets.EvaluationSet)? {
    let asked: EvaluationQuestions
    if try store.phase().hasPool {
      guard let kept: EvaluationQuestions = try store.largeValue(Fact.validation) else {
        return nil
      }
      asked = kept
    } else {
      if questions.isEmpty { return nil }
      asked = EvaluationQuestions(
        name: Self.validationTitle,
        items: questions.map { EvaluationQuestion($0.instruction) },
        sampling: RoleSampling(temperature: 0, maxTokens: settings.maxTokens.answer))
      try store.setLargeValue(Fact.validation, asked)
      try ValidationReferences(store: store).keep(questions.map(\.instruction))
      log.info("validation set: \(questions.count) more instructions, evaluated every iteration")
    }
    // The reference answers are unknown until the teacher has answered.
    let items = asked.items.map {
      EvaluationItem(
        name: "", image: $0.image?.hex, question: $0.text, expected: .reference(""), categories: [])
    }
    return (asked, Datasets.EvaluationSet(imageFolder: "", items: items))
  }

  /// Nil until the run has begun.
  private func keptQuestions(_ title: String) throws -> KeptQuestions? {
    try store.phase().hasPool ? store.largeValue(Fact.evaluation(title)) : nil
  }
}
