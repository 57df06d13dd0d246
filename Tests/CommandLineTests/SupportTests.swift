import ComdSharedSteps
import Testing

@testable import Comd
@testable import CommandLineTool
@testable import DeveloperTool

@Suite("On the command line")
struct SupportTests {
  @Test("seeds are a number or a range A..B")
  func seeds() {
    #expect(SeedRange(argument: "7")?.seeds == 7...7)
    #expect(SeedRange(argument: "1..2000")?.seeds == 1...2_000)
    for wrong in ["", "a", "2..1", "1...3", "1..", "-1..2", "1..2..3"] {
      #expect(SeedRange(argument: wrong) == nil, "\(wrong)")
    }
  }

  @Test("token ids are comma-separated numbers")
  func numbers() {
    #expect(NumberList(argument: "1,2, 3")?.numbers == [1, 2, 3])
    for wrong in ["", "1,,2", "1,a", "99999999999"] {
      #expect(NumberList(argument: wrong) == nil, "\(wrong)")
    }
  }

  @Test("memory has a unit")
  func bytes() {
    #expect(Bytes(argument: "8GiB")?.count == 8 << 30)
    #expect(Bytes(argument: "lots") == nil)
  }

  @Test("progress has a bar, a throughput and an ETA when the total is known")
  func progress() {
    func progressLine(_ phase: String, unit: String, done: Int, total: Int?, after time: Duration)
      -> String
    {
      ProgressUpdate(phase: phase, unit: unit, completed: done, total: total, elapsed: time).text
    }
    #expect(
      progressLine("answering", unit: "jobs", done: 50, total: 200, after: .seconds(10))
        == "Answering  █████░░░░░░░░░░░░░░░  25%  50/200 jobs  5.00 jobs/s  30s left")
    #expect(
      progressLine("reading", unit: "files", done: 0, total: nil, after: .zero)
        == "Reading  0 files")
    #expect(
      progressLine("x", unit: "y", done: 9, total: 9, after: .seconds(3))
        == "X  ████████████████████  100%  9/9 y  3.00 y/s")
    let estimated = ProgressUpdate(
      phase: "checking", unit: "images", completed: 5, total: 9, isTotalEstimated: true)
    #expect(estimated.text == "Checking  5 of about 9 images")
  }

  @Test("numbers are abbreviated")
  func short() {
    #expect(ComdSharedSteps.short(1_234.5) == "1234" || ComdSharedSteps.short(1_234.5) == "1235")
    #expect(ComdSharedSteps.short(0.1234) == "0.123")
  }

  @Test("a dumb terminal and COLUMNS are honored")
  func terminal() {
    #expect(!Terminal.current(environment: ["TERM": "dumb"]).movesCursor)
    #expect(Terminal.current(environment: ["COLUMNS": "60"]).columns == 60)
  }
}
