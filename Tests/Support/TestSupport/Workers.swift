public import ComdMessages

// Worker IDs and answers for tests that run without a cluster.

public let alice = WorkerID(name: "alice", incarnation: 1)
public let bob = WorkerID(name: "bob", incarnation: 1)
public let carol = WorkerID(name: "carol", incarnation: 1)

public func success(_ assignment: Assignment, _ text: String) -> JobReport {
  JobReport(
    job: assignment.job, attempt: assignment.attempt, address: assignment.address,
    outcome: .success(testResult(text)))
}

public func testResult(_ text: String) -> GenerationResult {
  GenerationResult(text: text, tokens: [1], stop: .stopToken, promptTokens: 1)
}

public func digest(_ number: UInt64) -> Digest { Digest(words: (number, 1, 2, 3)) }
