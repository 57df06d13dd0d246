import ComdBlobStore
package import ComdCoordinatorRuntime
package import ComdMessages
import ComdSettings
package import ComdSharedRules
import ComdStore
import ComdWire
import Logging

/// Trains a vision-language model on the cluster: it builds the samples and the training plan.
package struct VLMTrainer {
  private let run: RunContext
  private let inputs: RunInputs
  private let builder: SampleBuilder

  private var settings: RunSettings { inputs.settings }

  package init(_ run: RunContext, _ inputs: RunInputs) {
    self.run = run
    self.inputs = inputs
    builder = SampleBuilder(inputs.preparation, student: inputs.models.openedStudent)
  }

  /// Trains the projector on the user's captions or conversations. Without any, it returns the
  /// student as it is.
  ///
  /// - Source: Li et al. 2023, section 3.2.
  package func pretrainProjector(of student: Digest) async throws -> Digest {
    try await run.phase(.pretraining) {
      guard settings.data.hasTextForPretraining else { return student }
      return try await run.train(.pretraining) {
        var skips = SkipReport(.pretraining)
        let drafts = try builder.pretrainingDrafts(&skips)
        let samples = try builder.samples(from: drafts, &skips)
        try run.store.setFact(Fact.pairs, "\(samples.count)")
        var arguments = settings.pretrain.extended(
          to: settings.minSteps.pretrain, samples: samples.count)
        // The projector is saved in the PEFT adapter, which fine-tuning then continues.
        if settings.device.usesTorch { arguments.adapters = settings.finetune.adapters }
        return try inputs.plan(.pretraining, of: student, on: samples, arguments)
      }
    }
  }

  /// Fine-tunes the student on answers, which are grouped by image (eq. 1).
  ///
  /// The closures are only called if the training run has not been planned before.
  ///
  /// - Parameters:
  ///   - validation: the turns on which the validation loss is measured, for early stopping.
  ///   - answers: returns the answers to train on, and notes those that it skips in its argument.
  /// - Source: Li et al. 2023, section 3.3.1.
  package func fineTune(
    _ student: Digest, iteration: Int, validation: () throws -> [Turn<Digest>] = { [] },
    on answers: (inout SkipReport) throws -> [AnsweredInstruction]
  ) async throws -> Digest {
    let id = TrainingID(iteration: iteration)
    return try await run.phase(.fineTuning(iteration)) {
      try await run.train(id) {
        try inputs.writeReport()
        var skips = SkipReport(id)
        let drafts = builder.drafts(of: try answers(&skips), iteration: iteration)
        let samples = try builder.samples(from: drafts, &skips)
        let arguments = settings.fineTuning(samples: samples.count)
        if iteration == 1 {
          inputs.preparation.warnIfFew(fineTuningSteps: arguments.steps(samples: samples.count))
        }
        let validationSamples =
          settings.finetune.stopsEarly ? builder.validationSamples(of: try validation()) : []
        return try inputs.plan(
          id, of: student, on: samples, validatingOn: validationSamples, arguments)
      }
    }
  }
}

extension Preparation {
  /// Warns of a first fine-tuning that is too short, unless `min_steps` accepts so few steps.
  func warnIfFew(fineTuningSteps steps: Int) {
    let usefulSteps = 5
    guard steps < usefulSteps, steps < settings.minSteps.finetune ?? usefulSteps else { return }
    log.warning(
      """
      fine-tuning has only \(steps) \(steps == 1 ? "step" : "steps"), too few to learn from: \
      lower finetune.batch_size, or set finetune.min_steps
      """)
  }
}

extension RunInputs {
  /// Stores samples as a blob, and returns the plan that trains a student on them.
  func plan(
    _ id: TrainingID, of student: Digest, on samples: [TrainingSample],
    validatingOn validationSamples: [TrainingSample] = [], _ arguments: TrainingArguments
  ) throws -> TrainingPlan {
    log.info(
      """
      \(id): \(samples.count) samples in batches of \(arguments.batch), at a learning rate of \
      \(Float(arguments.learningRate))
      """)
    let dataset = try store.blobs.put(encode(samples + validationSamples))
    var arguments = arguments
    arguments.seed = Seeds(run: settings.method.seed).training(id)
    arguments.precision = settings.models.student.precision
    // A student that trains in w8a8 also answers in it, so its vision encoder runs in it, too.
    arguments.inferencePrecision =
      arguments.precision == .w8a8 ? .w8a8 : settings.answeringPrecision ?? .f32
    return TrainingPlan(
      training: id, model: student, dataset: dataset, arguments: arguments,
      stepsTotal: arguments.steps(samples: samples.count), checkpoint: nil)
  }
}
