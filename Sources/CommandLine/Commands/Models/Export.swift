import ChatTemplates
import ArgumentParser
import CoordinatorRuntime
import Domain
import Foundation
import BlobStore
import Store
import Transformer
import WorkerRuntime

struct Export: ParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "Export the student's latest checkpoint as a Hugging Face model folder.",
    discussion: """
      Works while the run is in progress. Once a training run has finished, its student is saved \
      in the run's folder and needs no export.

      Example:
        comd export --dir runs/first --model models/student --iteration 2 --out student-so-far
      """)

  @Option(help: ArgumentHelp("The run's folder.", valueName: "run"))
  var dir: String
  @OptionGroup var model: ModelOptions
  @Option(help: "The fine-tuning iteration, or 0 for projector pretraining (default: the latest).")
  var iteration: Int?
  @Option(help: "The dtype of the saved weights.")
  var precision = StoredAs.f32
  @Option(help: "The output folder.")
  var out: String
  @OptionGroup var facts: FactOptions

  private struct Written: Encodable {
    var folder: String
    var iteration: Int
    var step: Int
    var stepsTotal: Int
  }

  func validate() throws { try requireNew("--out", folder: out, isModelFile) }

  func run() throws {
    let view = try RunStore(reading: dir)
    let trainings = try view.trainings()
    let wanted = iteration.map { TrainingID(iteration: $0) } ?? trainings.last?.plan.training
    guard let training = trainings.first(where: { $0.plan.training == wanted }) else {
      throw CommandError.failed("\(dir) has not started that training run; see `comd status`")
    }
    let plan = training.plan
    if training.export != nil {
      throw CommandError.failed(
        "\(plan.training) is over: its student is in \(dir)/students, or will be at the run's end")
    }
    guard let checkpoint = plan.checkpoint else {
      throw CommandError.failed(
        "\(plan.training) has no checkpoint yet; `save_steps` sets the checkpoint interval")
    }
    let blobs = view.blobs
    let student = try student(
      of: plan, at: checkpoint, base: model.path, read: { try blobs.read($0) })
    try student.save(folder: out, precision: precision.precision)
    if let template = try view.chatTemplate() {
      try write(Data(template.utf8), toFile: out + "/chat_template.jinja")
    }
    if facts.json {
      try printJSON(
        Written(
          folder: out, iteration: plan.training.iteration, step: checkpoint.step,
          stepsTotal: plan.stepsTotal))
    } else {
      printFact("\(out): \(plan.training), step \(checkpoint.step) of \(plan.stepsTotal)")
    }
  }
}
