import ComdBlobStore
import ComdData
import ComdMessages
import ComdOpenEndedRules
import ComdSharedSteps
import ComdStore
import ComdTaskRules
import Foundation

func newFolder() -> String { NSTemporaryDirectory() + "comd-store-" + UUID().uuidString }

let items = JobArray("items", role: .teacher)

/// A job whose request depends only on its number.
///
/// - Parameter label: by default, the number is its index in `items`.
func job(_ number: Int, _ label: JobLabel? = nil) -> Job {
  let request = GenerationRequest(
    model: Digest(hashing: [1]), prompt: Prompt([.text("question \(number)")]),
    sampling: Sampling(temperature: 0, maxTokens: 8, seed: 1))
  return Job(
    id: JobID(Int64(number)), label: label ?? items[number], address: Digest(of: request),
    request: .generation(request))
}

let workerA = WorkerID(name: "a", incarnation: 1)
let workerB = WorkerID(name: "b", incarnation: .max)

func answer(_ job: Job) -> GenerationResult {
  GenerationResult(
    text: "answer to \(job.id)", tokens: [1, -2, .max], stop: .stopToken, promptTokens: 3)
}

/// The changes for leasing the job to a worker and accepting its result.
func done(_ job: Job, by worker: WorkerID = workerA) -> [Change] {
  [
    .leased(job.id, attempt: 1, to: worker),
    .accepted(
      JobReport(job: job.id, attempt: 1, address: job.address, outcome: .success(answer(job))),
      from: worker),
  ]
}

func instruction(_ number: Int) -> Instruction {
  var instruction = Instruction(
    id: InstructionID(Int64(number)), images: [Digest(hashing: [1])], text: "question \(number)",
    type: .detail, lineage: .imported(record: "r", turn: 3))
  instruction.reference = "reference \(number)"
  return instruction
}

func trainingImage(_ number: Int) -> TrainingImage {
  TrainingImage(
    number: number, iteration: number, name: "\(number).png",
    digest: Digest(hashing: [UInt8(number)]), label: nil)
}

/// One row for each table of records. Its number is also its iteration.
func records(_ number: Int) -> [Record] {
  let id = InstructionID(Int64(number))
  let score = EvaluationScore(
    subject: "student", set: 0, iteration: number, items: 4, correct: 3,
    categories: [CategoryScore(name: "a", items: 4, correct: 3)])
  return [
    .instructions([instruction(number)], iteration: number),
    .trainingImages([trainingImage(number)]),
    .assessment(of: id, iteration: number, .unjudged(lastText: "no scores")),
    .proposal(from: id, iteration: number, .rejected(.empty)), .score(score),
  ]
}
