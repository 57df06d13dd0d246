import ComdBasics
import ComdFormats
import ComdKernels
import ComdMessages
import ComdSharedSteps
import ComdTaskRules
import ComdTransformer
import ComdWire
import Foundation

/// Writes a classifier as an ONNX file in f32, with its preprocessing.
///
/// The file's metadata has everything else that `comd.load` needs in Python; docs/predict.md lists
/// it.
///
/// - Parameter resizes: whether the graph takes images of any size.
/// - Returns: the metadata.
/// - Throws: `ComdError.invalidInput` if the student is not a classifier.
package func exportONNX(of student: String, to file: String, resizes: Bool, _ reporter: Reporter)
  throws
  -> [String: String]
{
  let path = try ModelSource.path(of: student, reporter)
  guard let config = try ModelFiles(path).config.classifier,
    let (card, task) = try TaskCard.read(inModel: path), let heads = task.heads,
    heads.sizes == config.headSizes, heads.labels == config.labels
  else {
    throw ComdError.invalidInput(
      "\(student) is not a classifier of `comd run --prompt`. A vision-language model loads in "
        + "transformers and vLLM as it is; `comd model convert --to gguf` is for llama.cpp"
    )
  }
  let model = try Model.load(path)
  let weightBytes = MemoryLayout<Float>.size * model.parameters.count
  guard weightBytes < 2_000_000_000, let processor = model.imageProcessor else {
    throw ComdError.invalidInput("\(student) exceeds the 2 GB of an ONNX file")
  }
  guard processor.filter == .bicubic, !processor.pads, !processor.trims else {
    throw ComdError.invalidInput(
      "\(student)/preprocessor_config.json has been edited: an exported classifier stretches its "
        + "images with the bicubic filter. Copy the file from the student's run again")
  }
  var outputs: [String] = []
  for head in heads.heads {
    // A field's name may contain a dot, and so equal the path of another.
    let name = heads.heads.count == 1 ? "probabilities" : "probabilities." + head.name
    outputs.append(outputs.contains(name) ? "\(name).\(outputs.count)" : name)
  }
  let labels = zip(outputs, heads.heads).map {
    ($0, JSONValue.array($1.labels.map { .string($0) }))
  }
  let compute = try InferenceOptions().compute()
  let served = try Model.load(path, for: .generation(card.precision, on: compute))
  var graph = model.onnxGraph(outputs: outputs, resizes: resizes, served: served, on: compute)
  let scaling = PlattScaling(card.validation)
  let mapping = processor.pixelMapping
  let side = config.encoder.imageSize
  let size =
    resizes ? "of any size" : "resized to \(side) × \(side) with Pillow's bicubic filter"
  graph.metadata = [
    "comd_format": "1",
    "input": "Upright RGB pixels in uint8, (batch, height, width, 3), \(size).",
    "image_size": "\(side)", "pixel_range": mapping.range.description,
    "alpha": mapping.alpha.rawValue, "prompt": task.prompt, "labels": text(.members(labels)),
    "answer_type": task.choices == nil ? "json" : "choice", "answer": text(heads.layout),
    "calibration": text(["slope": .number(scaling.slope), "offset": .number(scaling.offset)]),
  ]
  if mapping != .standard {
    graph.metadata["decoding"] =
      mapping.sentences.joined(separator: " ")
      + " `comd.load` does this; for other programs, the student's README.md has the code."
  }
  try write(Data(encode(graph)), toFile: file)
  return graph.metadata
}

private func text(_ value: JSONValue) -> String {
  String(decoding: value.encoded(indented: false), as: UTF8.self)
}
