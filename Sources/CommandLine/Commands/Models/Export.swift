import ArgumentParser
import Comd
import ComdBlobStore
import ComdCoordinatorRuntime
import ComdMessages
import ComdSharedSteps
import ComdStore
import ComdTransformer
import ComdWorkerRuntime
import Foundation

struct Export: ParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "Export a classifier to ONNX, or a run's answers, latest checkpoint or adapter.",
    discussion: """
      A classifier is written as one ONNX file, which takes decoded pixels of any size, and \
      resizes and normalizes them. In Python, `comd.load` runs it without this program. See \
      docs/predict.md.

      With --dir, this command exports the latest checkpoint of a run that is still training. Pass \
      the student that the run started from as --model. A finished run needs no export, because \
      its student is saved in the run's folder.

      The student of the PyTorch engine is an adapter. For such a run, once it has finished, --dir \
      writes the merged model.

      With --peft, the student of a LoRA run is written as a PEFT adapter for --model. For a \
      finished run with a prompt, that requires the setting `finetune.save_bf16: false`.

      With --answers, the run's training answers are written as JSON Lines, with copies of their \
      images. TRL, LLaMA-Factory and `comd run --instructions` read them. The validation set is \
      left out.

      Example:
        comd export runs/first/student --out student.onnx
        comd export --dir runs/first --model models/student --iteration 2 \\
          --out student-so-far
        comd export --dir runs/first --model models/student --peft --out adapter
        comd export --dir runs/first --answers --out dataset
      """)

  @Argument(help: "A classifier's folder.", completion: .directory)
  var student: String?
  @Option(help: ArgumentHelp("The run's folder.", valueName: "run"))
  var dir: String?
  @Option(help: "The student that the run started from.", completion: .file())
  var model: String?
  @Option(help: "The fine-tuning iteration, or 0 for projector pretraining (default: the latest).")
  var iteration: Int?
  @Option(help: "With --dir: the dtype of the saved weights.")
  var precision = StoredAs.f32
  @Flag(help: "Write a PEFT adapter instead of merged weights.")
  var peft = false
  @Flag(help: "With --dir: write the run's training answers as a dataset, instead of a model.")
  var answers = false
  @Flag(
    help: """
      Leave the resizing out of the ONNX file, for GPU providers that cannot resize with \
      antialiasing.
      """)
  var noResize = false
  @Option(help: "The output folder, or the ONNX file.")
  var out: String
  @OptionGroup var facts: FactOptions

  private struct Written: Encodable {
    var folder: String
    var iteration: Int
    var step: Int
    var stepsTotal: Int
  }

  func validate() throws {
    if answers { return try validateAnswers() }
    guard (student == nil) != (dir == nil) else {
      throw ValidationError("Pass either a classifier's folder, or --dir.")
    }
    if let model { try requireModel("--model", model) }
    guard isONNX else {
      if noResize { throw ValidationError("--no-resize applies only to ONNX.") }
      return try validating { try requireNew("--out", folder: out, isModelFile) }
    }
    guard model == nil, iteration == nil, !peft, precision == .f32 else {
      throw ValidationError("--model, --iteration, --peft and --precision do not apply to ONNX.")
    }
    guard out.hasSuffix(".onnx") else {
      throw ValidationError("A student's folder is exported to ONNX: end --out in .onnx.")
    }
    try validating { try requireNew("--out", file: out) }
  }

  private func validateAnswers() throws {
    guard let dir, student == nil else {
      throw ValidationError("--answers needs the run's folder as --dir.")
    }
    guard model == nil, iteration == nil, !peft, precision == .f32, !noResize else {
      throw ValidationError("--answers takes only --dir, --out and --json.")
    }
    if [".jsonl", ".json", ".onnx"].contains(where: out.hasSuffix) {
      throw ValidationError("--answers writes a folder, because of the images: name one as --out.")
    }
    guard fileSize(dir + "/run.sqlite") != nil else {
      throw ValidationError("--dir: '\(dir)' is not a run's folder, such as runs/first.")
    }
  }

  private var isONNX: Bool { student != nil || out.hasSuffix(".onnx") }

  private var base: String {
    get throws {
      guard let model else {
        throw ValidationError("Pass --model: the student that the run started from.")
      }
      return model
    }
  }

  func run() throws {
    if answers, let dir {
      let written = try AnswerExport(ofRun: dir, to: out, terminal).save()
      let about = written.images > 0 ? " about \(written.images) images" : ""
      let replayed = written.replayed > 0 ? ", of which \(written.replayed) are replayed" : ""
      return try facts.show(
        written, or: "\(written.file): \(written.answers) answers\(about)\(replayed)")
    }
    guard let dir, !isONNX else {
      let metadata = try exportONNX(
        of: student ?? "\(dir ?? "")/student", to: out, resizes: !noResize, terminal)
      let lines = metadata.sorted(by: <).map { "  \($0): \($1)" }
      return try facts.show(metadata, or: ([out] + lines).joined(separator: "\n"))
    }
    try exportCheckpoint(of: dir)
  }

  private func merge(studentOf dir: String) throws {
    let student = dir + "/student"
    guard fileSize(student + "/adapter_config.json") != nil, iteration == nil, !peft else {
      throw ComdError.failed(
        "the PyTorch engine's checkpoints cannot be exported. At the run's end, \(student) is a "
          + "PEFT adapter, which this command merges if it has neither --iteration nor --peft")
    }
    if precision == .f16 { throw ValidationError("The PyTorch engine saves in f32 or bf16.") }
    try exportMerged(student: student, to: out, inBF16: precision == .bf16, terminal)
    try facts.show(["folder": out], or: "\(out): \(student), merged with its base model")
  }

  private func exportCheckpoint(of dir: String) throws {
    let view = try RunStore(reading: dir)
    if try view.kernelSet().map(WorkerEngine.init) == .torch { return try merge(studentOf: dir) }
    let trainings = try view.trainings()
    if trainings.isEmpty, try !view.students().isEmpty {
      throw ComdError.failed("a classifier has no checkpoints; to export it, end --out with .onnx")
    }
    let wanted = iteration.map { TrainingID(iteration: $0) } ?? trainings.last?.plan.training
    guard let training = trainings.first(where: { $0.plan.training == wanted }) else {
      throw ComdError.failed("\(dir) has not started that training run; see `comd status`")
    }
    let plan = training.plan
    if training.export != nil, !peft {
      throw ComdError.failed(
        "\(plan.training) is over: its student is in \(dir)/students, or will be at the run's end")
    }
    let blobs = view.blobs
    let scratchFolder = try ScratchFolder(for: "export")
    defer { scratchFolder.remove() }
    let scratch = scratchFolder.path
    func folder(ofStudent digest: Digest) throws -> String {
      try blobs.materialize(
        ModelManifest(parsing: blobs.read(digest)), at: scratch + "/student", as: .references)
      return scratch + "/student"
    }
    let student: Model
    let step: Int
    if let export = training.export {
      student = try Model.load(folder(ofStudent: export.model))
      step = training.stepsCommitted
    } else if let checkpoint = plan.checkpoint {
      // A checkpoint holds only the trained parts; the others are those of the previous student.
      let isStored = try ModelManifest(parsing: blobs.read(plan.model)).files
        .allSatisfy { blobs.has($0.sha256) }
      let base =
        try isStored
        ? folder(ofStudent: plan.model)
        : initialStudent(ModelSource.path(of: base, terminal), as: plan.model, inRun: dir)
      student = try ComdWorkerRuntime.student(of: plan, at: checkpoint, base: base) {
        try blobs.read($0)
      }
      step = checkpoint.step
    } else {
      throw ComdError.failed(
        "\(plan.training) has no checkpoint yet; `save_steps` sets the checkpoint interval")
    }
    if peft {
      try ModelSource(base, terminal)
        .saveAdapter(of: student, to: out, precision: precision.precision, terminal)
    } else {
      try student.save(folder: out, precision: precision.precision)
    }
    if let template = try view.chatTemplate() {
      try write(Data(template.utf8), toFile: out + "/chat_template.jinja")
    }
    let images = try view.images(trainedOnThrough: plan.training.iteration)
      .union(model.map(TrainedImages.read) ?? [])
    if let warning = try TrainedImages.attach(images, toModelAt: out) { terminal.warning(warning) }
    let progress = "\(plan.training), step \(step) of \(plan.stepsTotal)"
    let saved = try? RunReport(runFolder: dir).student?.iteration
    let isSaved = training.export != nil && saved == plan.training.iteration
    let card =
      (isSaved ? ExportedCard(student, ofStudentAt: dir + "/student") : nil)
      ?? ExportedCard(student, base: model, progress: progress)
    try card.save(in: out, isAdapter: peft, terminal)
    let written = Written(
      folder: out, iteration: plan.training.iteration, step: step, stepsTotal: plan.stepsTotal)
    try facts.show(written, or: "\(out): \(progress)")
  }
}
