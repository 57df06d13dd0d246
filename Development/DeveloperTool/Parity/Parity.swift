import ArgumentParser

struct Parity: ParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "Output a model's logits, gradients and so on, to compare with another program's.",
    discussion: """
      Example:
        comd-dev parity logits --model models/smollm2 --tokens 1,2,3 --out logits.safetensors
      """,
    subcommands: [
      ParityLogits.self, ParityGradients.self, ParityTokens.self, ParityImage.self,
      ParityPrecision.self,
    ])
}
