import ComdBlobStore
import ComdData
import ComdMessages
import ComdOpenEndedRules
import ComdSharedRules
import ComdTaskRules
import TestSupport
import Testing

@testable import ComdSharedSteps
@testable import ComdStore

@Suite("What a recipe stores")
struct RecipeStorageTests {
  private let folder: TemporaryFolder
  private let store: RunStore

  init() throws {
    folder = try TemporaryFolder()
    store = try RunStore(folder: folder.path)
  }

  @Test("a fact is found by its name after a restart, even if it is nil")
  func facts() throws {
    try store.setValue("selected", [3, 1])
    try store.setValue("best", Int?.none)
    store.close()
    let reopened = try RunStore(folder: folder.path)
    #expect(try reopened.value("selected") == [3, 1])
    #expect(try reopened.value("best") as Int?? == .some(nil))
    #expect(try reopened.value("never made") as Int?? == .none)
    #expect(throws: StoreError.self) { try reopened.value("selected") as String? }
  }

  @Test("records are read as they were written, and writing them again has no effect")
  func roundTrip() throws {
    let imported = instruction(1)
    let written = [[], [Digest(hashing: [1]), Digest(hashing: [2])]].enumerated().map {
      place, images in
      Instruction(
        id: InstructionID(Int64(2 + place)), images: images, text: "a\0é🦆",
        type: InstructionType("other"), lineage: .augmented(from: imported.id, iteration: 1))
    }
    var labeled = trainingImage(2)
    labeled.label = "cat"
    let judged = Assessment.judged(
      teacherFirst: ScorePair(teacher: 9, student: 3.5),
      studentFirst: ScorePair(teacher: 8, student: 4), difficulty: 0.5, difficult: true)
    var score = EvaluationScore(
      subject: "student", set: 0, iteration: 1, items: 2, correct: 1,
      categories: [
        CategoryScore(name: "b", items: 1, correct: 1),
        CategoryScore(name: "a", items: 1, correct: 0),
      ])
    score.credits = [100, 0]
    let records: [Record] = [
      .instructions([imported], iteration: 1), .instructions(written, iteration: 2),
      .trainingImages([trainingImage(1), labeled]), .score(score),
      .assessment(of: imported.id, iteration: 2, judged),
      .assessment(of: written[0].id, iteration: 2, .unjudged(lastText: "")),
    ]
    for _ in 0..<2 {
      try store.write(records)
      #expect(try store.instructions(iteration: 1) == [imported])
      #expect(try store.instructions(iteration: 2) == written)
      #expect(try store.trainingImages() == [trainingImage(1), labeled])
      #expect(try store.trainingImages(upTo: 1) == [trainingImage(1)])
      #expect(try store.selectedImages() == [labeled.digest])
      #expect(try store.evaluations() == [score])
      #expect(try store.assessments(iteration: 1).isEmpty)
      #expect(
        try store.assessments(iteration: 2)
          == [imported.id: judged, written[0].id: .unjudged(lastText: "")])
    }
  }

  @Test(
    "a run has started once its inputs are fixed or a phase has begun", arguments: [true, false])
  func started(fixesInputs: Bool) throws {
    #expect(try !store.hasStarted() && !store.hasFixedInputs())
    if fixesInputs {
      try store.fixInputs([])
    } else {
      try store.commit([.phase(RunPhase("first"), firstJob: JobID(1))])
    }
    #expect(try store.hasStarted())
    #expect(try store.hasFixedInputs() == fixesInputs)
  }

  @Test("a label has the state of its job, and an array has only its own jobs")
  func labels() throws {
    let other = JobArray("other", role: .student)
    let jobs = (1...5).map { job($0) } + [job(6, other[1]), job(7, other[.max])]
    try store.commit([.jobsCreated(jobs)] + done(jobs[0]) + done(jobs[5]) + done(jobs[6]))
    try store.commit([
      .leased(jobs[1].id, attempt: 1, to: workerA), .quarantined(jobs[3].id),
      .discarded(jobs[4].id),
    ])
    let stored = try store.jobs(labeled: (1...6).map { items[$0] })
    #expect(
      stored.map { $0?.state }
        == [.done(answer(jobs[0])), .unfinished, .unfinished, .quarantined, nil, nil])
    #expect(stored.compactMap { $0?.id } == jobs[..<4].map(\.id))
    #expect(stored.compactMap { $0?.address } == jobs[..<4].map(\.address))
    #expect(try store.endedIndices(of: items) == [1, 4])
    #expect(try store.quarantinedIndices(of: items) == [4])
    #expect(try store.results(of: items) == [1: answer(jobs[0])])
    #expect(try store.results(of: other) == [1: answer(jobs[5]), .max: answer(jobs[6])])
    #expect(try store.result(of: items[2]) == nil)
  }

  @Test("a label stands for its latest job, and a discarded job keeps only its result")
  func replaced() throws {
    let old = job(1)
    let new = job(2, old.label)
    try store.commit([.jobsCreated([old])] + done(old) + [.jobsCreated([new])])
    try store.discard([old.id])
    #expect(
      try store.jobs(labeled: [old.label])
        == [StoredJob(id: new.id, address: new.address, state: .unfinished)])
    #expect(try store.endedIndices(of: items).isEmpty && store.results(of: items).isEmpty)
    #expect(try store.ledger.known([old.address]) == [old.address], "its result can be reused")
    try store.commit(done(new))
    #expect(try store.results(of: items) == [1: answer(new)])
  }

  @Test("unfinished jobs can be discarded before a run resumes, and ended ones are kept")
  func outdated() throws {
    let jobs = (1...3).map { job($0) }
    try store.commit(
      [.jobsCreated(jobs), .leased(jobs[1].id, attempt: 1, to: workerA)] + done(jobs[0]))
    try store.discardUnfinishedJobs()
    #expect(try store.restore().jobs.isEmpty && store.endedIndices(of: items) == [1])
  }

  @Test("a job that is discarded while it is running stays discarded when its result arrives")
  func discardedWhileRunning() throws {
    let running = job(1)
    let follower = job(2)
    try store.commit([.jobsCreated([running, follower])])
    try store.discard([running.id, follower.id])
    try store.commit(done(running) + [.reused(follower.id, address: running.address)])
    #expect(try store.endedIndices(of: items).isEmpty && store.results(of: items).isEmpty)
    #expect(try store.ledger.known([running.address]) == [running.address])
  }

  @Test("the story of a training image has the task's prompt, the teacher's answer and the label")
  func imageStory() throws {
    var labeled = trainingImage(2)
    labeled.label = "cat"
    let asked = job(1, JobArray.imageAnswers[1])
    try store.setFact(RunStore.taskPromptFact, "Which animal?")
    try store.fixInputs([.trainingImages([trainingImage(1), labeled])])
    try store.commit([.jobsCreated([asked])] + done(asked))
    let stories = try (1...2).map { try #require(try store.story(of: $0)) }
    #expect(stories.map(\.question) == ["Which animal?", "Which animal?"])
    #expect(stories.map(\.record) == ["1.png", "2.png"])
    #expect(stories.map(\.images) == [[trainingImage(1).digest], [labeled.digest]])
    #expect(stories.map(\.teacher) == [answer(asked).text, nil])
    #expect(stories.map(\.reference) == [nil, "cat"])
    #expect(try store.story(of: 3) == nil)
  }
}
