import ComdCoordinatorCore
import ComdDistillation
import ComdDomain
import ComdSettings

extension InstructionData {
  /// The work of a run that goes through all of its iterations, phase by phase.
  func forecast() -> [PhaseForecast] {
    let settings = inputs.settings
    let method = settings.method
    let first = importedPools.cache
    let added = method.newInstructions(forRequests: plan.firstPoolRequests)
    let given = first.count + added + (plan.requests?.candidates.count ?? 0)
    let totals = method.instructionsByIteration(first: given)
    let writtenQuestions = plan.validationImages.count * method.instructionsPerRequest
    let questions = inputs.benchmarkRequests + plan.validation.count + writtenQuestions

    // The instructions about one image form one sample, in which they share its tokens.
    let images = Set(first.lazy.flatMap(\.images)).count
    let perImage = images > 0 ? max(1, first.count / images) : 1
    var shape = SampleShape.typical
    shape.textTokens *= perImage
    let student = settings.isExternal(.student) ? nil : try? StudentCost(settings, like: shape)
    /// The student's time for these numbers of instructions.
    func seconds(new: Int = 0, answered: Int = 0, trained: Int = 0) -> Double? {
      guard let student else { return nil }
      let encoding = Double(new) * student.perImage
      let answering = Double(answered) * student.perAnswer
      let training = Double(trained) * Double(settings.finetune.epochs) * student.perSample
      return (encoding + answering + training) / Double(perImage)
    }

    // The student answers each question with and without its image, and once it is fine-tuned,
    // also with another one.
    var phases = [
      PhaseForecast(.augmenting(0), requests: plan.firstPoolRequests - added),
      PhaseForecast(.pretraining, coreSeconds: settings.hasPretraining ? nil : 0),
      PhaseForecast(
        .evaluating(0), requests: questions,
        coreSeconds: seconds(new: questions, answered: 2 * questions)),
    ]
    for (index, total) in totals.enumerated() {
      let iteration = index + 1
      let new = total - (index > 0 ? totals[index - 1] : 0)
      if index > 0 {
        let writing = PhaseForecast(
          .augmenting(index), requests: new / method.instructionsPerRequest)
        phases.append(augments ? writing : PhaseForecast(.selecting(index)))
      }
      let trained = settings.method.trainsOnAllInstructions ? total : new
      phases += [
        PhaseForecast(.answering(iteration), requests: new),
        PhaseForecast(.fineTuning(iteration), coreSeconds: seconds(new: new, trained: trained)),
        PhaseForecast(.evaluating(iteration), coreSeconds: seconds(answered: 3 * questions)),
      ]
      guard augments else { continue }
      let assessed = method.assessedCount(in: iteration, cache: total)
      let judgesAll = settings.method.scores != .agreement && method.judgesShortAnswers
      phases.append(
        PhaseForecast(
          .assessing(iteration), requests: judgesAll ? 2 * assessed : 0,
          coreSeconds: seconds(answered: assessed)))
    }
    return phases
  }
}
