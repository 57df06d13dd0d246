import ChatTemplates
import Datasets
import Domain
import Foundation
import Logging
import BlobStore
import PromptEncoding
import Locks

/// A model's answer to a question: the generated reply and the most likely choice.
struct EvaluationAnswer: Codable {
  /// Identifies the model and the complete request.
  var key: String
  var id: String
  var answer: String?
  var choice: String?
  /// True if the reply ended at the token limit; otherwise nil.
  var truncated: Bool?
}

extension ReplyFile<String, EvaluationAnswer> {
  /// Runs the model on the questions that have no saved answer. A question with an unreadable image
  /// stays unanswered and is retried the next time the command runs.
  ///
  /// - Parameter system: the system prompt; if empty, that of the model's chat template.
  /// - Returns: one answer for each item, in the same order.
  mutating func complete(
    _ items: [EvaluationItem], in folder: ImageFolder, by model: LocalModel, named name: String,
    identity: String, system: String, maxTokens: Int
  ) throws -> [EvaluationAnswer] {
    let names = Mutex<[Digest: String]>([:])
    var questions: [LocalRequest] = []
    /// For each question, the index of its item.
    var places: [Int] = []
    let style = PromptStyle(modelType: model.modelType)
    var answers = try items.enumerated().map { place, item in
      let digests = item.images.map { image in
        let digest = imageIdentity(image, in: folder)
        names.withLock { $0[digest] = image }
        return digest
      }
      let wording = item.prompt(style)
      let prompt = model.template.prefilling(
        model.template.prompt([.user(wording.text, images: digests)], system: system),
        with: wording.answerPrefix)
      var asked = [LocalRequest(prompt: prompt, maxTokens: maxTokens)]
      if case .choice(_, let choices) = item.expected, !choices.isEmpty {
        let form = model.template.choice(
          of: Array(letters.prefix(choices.count)), after: wording.answerPrefix)
        asked.append(LocalRequest(prompt: prompt, form: form))
      }
      let key = address(of: asked, identity)
      if let answer = replies[key] { return answer }
      if !digests.isEmpty, !model.seesImages { throw PromptEncoder.Mismatch.noVision }
      questions += asked
      places += asked.map { _ in place }
      return EvaluationAnswer(key: key, id: item.name)
    }
    let progress = Progress("evaluating \(name)", unit: "questions", total: items.count)
    var missing = places.reduce(into: [:]) { $0[$1, default: 0] += 1 }
    var done = items.count - missing.count
    try model.generate(questions) { digest in
      try localImage(names.withLock { $0[digest] ?? "" }, in: folder)
    } told: { index, result in
      let place = places[index]
      switch (result, questions[index].form) {
      case (.success(let reply), .text):
        answers[place].answer = reply.text
        if reply.stop.isTruncated { answers[place].truncated = true }
      case (.success(let reply), _): answers[place].choice = reply.text
      case (.failure(.tooLong), _), (.failure(.server), _): break
      case (.failure(.image(let problem)), let form):
        if form == .text { log("comd: question \(items[place].name): \(problem)", .warning) }
        return
      }
      missing[place, default: 0] -= 1
      guard missing[place] == 0 else { return }
      try append(answers[place])
      done += 1
      progress.update(done)
    }
    progress.finish(done)
    return answers
  }

  private func address(of questions: [LocalRequest], _ model: String) -> String {
    let bytes = questions.flatMap { $0.request(to: Digest(hashing: model.utf8)).canonicalBytes }
    return String(Digest(hashing: bytes).hex.prefix(16))
  }
}

/// Identifies an image file by its path, size and date, so that a replaced image is asked again.
private func imageIdentity(_ name: String, in folder: ImageFolder) -> Digest {
  Digest(hashing: ((try? fileIdentity(folder.file(name))) ?? name).utf8)
}

/// A file's path, size and date.
func fileIdentity(_ file: String) throws -> String {
  let found = try FileManager.default.attributesOfItem(
    atPath: URL(filePath: file).resolvingSymlinksInPath().path)
  return "\(file) \(found[.size] ?? "") \(found[.modificationDate] ?? "")"
}

/// Reads an image, by its name in a record.
func localImage(_ name: String, in folder: ImageFolder) throws -> LocalImage {
  if let bytes = try inlineImage(name) {
    return LocalImage(name: "the image embedded in a record", bytes: bytes)
  }
  let file = try folder.file(name)
  return LocalImage(name: file, bytes: [UInt8](try Data(contentsOf: URL(filePath: file))))
}
