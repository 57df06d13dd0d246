import ComdCoordinatorCore
import ComdCoordinatorRuntime
import ComdData
import ComdMessages
import ComdOpenEndedRules
import ComdSettings
import ComdSharedRules
import ComdSharedSteps
import ComdStore

@testable import ComdOpenEnded

/// The teacher samples several answers to each instruction, and the student is fine-tuned on the
/// answer that is most similar to the others.
///
/// - Source: minimum Bayes risk (MBR) fine-tuning, Finkelstein et al. 2023.
struct ConsensusRecipe: Recipe {
  /// A job array has one request for each instruction, so each of the three samples has its own.
  static let arrays = (1...3).map { JobArray("samples \($0)", role: .teacher, unit: .instruction) }

  func run(_ run: RunContext, _ inputs: RunInputs) async throws -> Completion {
    let data = try await readInstructions(run, inputs)
    let instructions = data.importedPools.tuning
    let evaluator = Evaluator(run, inputs, validation: try await data.validationSet(run))
    let sampling = RunPhase("sampling")
    run.progress.update { figures in
      figures.iterations = 1
      // The remaining time is estimated from the phases that are still to come.
      let samples = Self.arrays.count * instructions.count
      let training = figures.forecast.filter {
        [.fineTuning(1), .evaluating(1)].contains($0.phase)
      }
      figures.forecast = [PhaseForecast(sampling, requests: samples)] + training
    }

    try await evaluator.evaluate(inputs.models.student, after: 0)

    try await run.phase(sampling) {
      let requests = Self.arrays.enumerated().map { sample, array in
        Requests(array, about: instructions) { instruction in
          // The seed depends only on what the request is for, so a resumed run finds its result.
          var request = inputs.requests.teacherAnswer(to: instruction)
          request.sampling.temperature = 0.7
          request.sampling.seed &+= UInt64(sample)
          return request
        }
      }
      try await run.ask(requests, as: Stage("Sampling answers", unit: "answers"))
    }

    let student = try await VLMTrainer(run, inputs).fineTune(inputs.models.student, iteration: 1) {
      skips in
      let replies = try Self.arrays.map { try run.store.results(of: $0) }
      skips.total = instructions.count
      return instructions.compactMap { instruction in
        // A request that the workers have quarantined has no reply.
        consensus(of: replies.compactMap { $0[instruction.id.jobIndex] }).map { reply in
          AnsweredInstruction(instruction, answer: reply.text, isTruncated: reply.stop.isTruncated)
        }
      }
    }

    try await evaluator.evaluate(student, after: 1)
    return .allIterations
  }

  /// The reply with the highest total ROUGE-L similarity to all replies.
  func consensus(of replies: [GenerationResult]) -> GenerationResult? {
    func support(_ reply: GenerationResult) -> Double {
      replies.reduce(0) { $0 + rougeL(reply.text, $1.text) }
    }
    return replies.max { support($0) < support($1) }
  }
}
