/// What a job asks of a worker.
public enum JobRequest: Hashable, Sendable {
  case generation(GenerationRequest)
  case fineTuning(ExternalFineTuning)

  /// Nil for fine-tuning.
  public var generation: GenerationRequest? {
    if case .generation(let request) = self { request } else { nil }
  }

  /// Whether the job runs an external trainer, which may take hours.
  public var isFineTuning: Bool { generation == nil }

  /// What a worker must have loaded to run the job.
  public var served: ServedModel {
    switch self {
    case .generation(let request): request.served
    case .fineTuning: ServedModel(ExternalFineTuning.model)
    }
  }

  public var model: Digest { served.digest }

  /// The images of the prompt, in order.
  public var images: [Digest] { generation?.prompt.images ?? [] }

  /// The first image; jobs with the same one are assigned together.
  public var image: Digest? { generation?.prompt.image }

  /// The token limit, by which the job's duration is estimated; 1 for fine-tuning.
  public var maxTokens: Int { generation?.sampling.maxTokens ?? 1 }

  /// Whether an outcome has the type that this request asks for.
  public func admits(_ outcome: JobOutcome) -> Bool {
    switch (self, outcome) {
    case (_, .failure), (.fineTuning, .fineTuned): true
    case (.generation, .fineTuned), (.fineTuning, .success): false
    case (.generation(let request), .success(let result)):
      [0, request.form.allowedCount].contains(result.choiceLogprobs.count)
        && result.features.count == request.form.featureCount
    }
  }
}
