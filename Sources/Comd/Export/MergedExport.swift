import ComdBackends
import ComdBasics
import ComdCoordinatorRuntime
import ComdFormats
import ComdMessages
import ComdPlatform
import ComdSharedSteps
import ComdTaskRules
import Foundation

/// Writes a student of the PyTorch engine as a whole model, with its adapter in its weights.
///
/// It blocks, and computes on the CPU.
package func exportMerged(
  student: String, to folder: String, inBF16: Bool, _ reporter: Reporter
) throws {
  let source = try ModelSource.path(of: student, on: .torchCPU, reporter)
  let engine = try TorchEngine(
    on: .torchCPU, threads: availableProcessors(), variables: pythonEnvironment(),
    onNotice: reporter.warning)
  defer { engine.close() }
  reporter.info("merging the adapter of \(student) into its base model")
  do {
    try engine.merge(TorchModel(folder: source, precision: inBF16 ? .bf16 : .f32), into: folder)
  } catch {
    throw naming(model: student, in: error)
  }
  for path in try externalFiles(source) {
    let name = lastPart(of: path)
    guard isProcessorFile(name) || name == TaskCard.fileName else { continue }
    try write(Data(contentsOf: URL(filePath: path)), toFile: folder + "/" + name)
  }
  let images = try TrainedImages.read(ofModelAt: student)
  if let warning = try TrainedImages.attach(images, toModelAt: folder) { reporter.warning(warning) }
  try ExportedCard(ofStudentAt: student, processor: nil, seesImages: true)?
    .save(in: folder, isAdapter: false, reporter)
}
