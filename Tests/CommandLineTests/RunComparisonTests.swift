import Testing

@testable import Comd
@testable import CommandLineTool

@Suite("Compared runs")
struct RunComparisonTests {
  @Test("show accuracy by iteration, the gap between the students, and settings that differ")
  func text() {
    let comparison = RunComparison(
      runs: ["runs/paper", "runs/all"],
      evaluationSets: [
        RunComparison.EvaluationSet(
          name: "vqa", student: [[0.5, 0.6], [0.5, 0.7, 0.8]], teacher: [0.9, 0.9],
          gain: [nil, RunComparison.Gain(mean: 0.2, margin: 0.011)])
      ],
      seconds: [60, nil], cost: [nil, nil],
      settings: [RunComparison.Setting(key: "method.train_on", values: ["new", "all"])])
    #expect(
      comparison.text == """
        accuracy, vqa                 paper          all
        ------------------------------------------------
        before                       50.0 %       50.0 %
        after 1                      60.0 %       70.0 %
        after 2                           –       80.0 %
        teacher                      90.0 %       90.0 %
        saved student against paper       –  +20.0 ± 1.1

        cost             paper  all
        ---------------------------
        wall-clock time  1m00s    –

        settings that differ  paper  all
        --------------------------------
        method.train_on         new  all
        """)
  }

  @Test(
    "are named by the distinguishing part of their paths",
    arguments: [
      (["runs/a", "runs/b"], ["a", "b"]), (["x/a/run", "x/b/run/"], ["a", "b"]),
      (["a", "x/a"], ["a", "x/a"]), (["a", "a"], ["a", "a"]),
    ])
  func names(paths: [String], expected: [String]) {
    #expect(shortNames(of: paths) == expected)
  }
}
