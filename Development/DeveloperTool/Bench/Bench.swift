import ArgumentParser

struct Bench: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "Measure the speed of one operation on this machine; the median of several runs.",
    discussion: """
      Without --precision, benchmarks compute in f32.

      Example:
        comd-dev bench train --shape smollm2-135m --batch 2 --length 512 --threads 2 --json
      """,
    subcommands: [
      BenchTrain.self, BenchPrefill.self, BenchDecode.self, BenchVision.self, BenchEncoder.self,
      BenchAnswer.self, BenchImage.self,
      BenchJudge.self, BenchAllReduce.self, BenchDispatch.self, BenchDecisions.self,
      SleepingWorker.self,
    ])
}
