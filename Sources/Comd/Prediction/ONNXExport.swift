import ComdDomain
import ComdFormats
import Foundation
import ComdJSON
import ComdKernels
import ComdRecipes
import ComdSchemas
import ComdTasks
import ComdTransformer
import ComdWireFormat

/// Writes a classifier as an ONNX file in f32, whose metadata describes the input and the outputs.
///
/// - Returns: that metadata.
/// - Throws: `ComdError.invalidInput` if the student is not a classifier.
package func exportONNX(of student: String, to file: String, _ reporter: Reporter) throws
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
  var outputs: [String] = []
  for head in heads.heads {
    // A field's name may contain a dot, and so equal the path of another.
    let name = heads.heads.count == 1 ? "probabilities" : "probabilities." + head.name
    outputs.append(outputs.contains(name) ? "\(name).\(outputs.count)" : name)
  }
  let labels = zip(outputs, heads.heads).map {
    ($0, JSONValue.array($1.labels.map { .string($0) }))
  }
  let side = config.encoder.imageSize
  let normalization = processor.normalization
  let compute = try InferenceOptions().compute()
  let served = try Model.load(path, for: .generation(card.precision, on: compute))
  var graph = model.onnxGraph(outputs: outputs, served: served, on: compute)
  graph.metadata = [
    "prompt": task.prompt,
    "labels": String(decoding: JSONValue.members(labels).encoded(indented: false), as: UTF8.self),
    "image_size": "\(side)", "rescale_factor": "\(processor.rescaleFactor ?? 1)",
    "image_mean": "\(normalization?.mean ?? [0, 0, 0])",
    "image_std": "\(normalization?.deviation ?? [1, 1, 1])",
    "preprocessing":
      "With Pillow: draft to image_size, exif_transpose, convert to RGB, and resize to a square of "
      + "image_size (bicubic). Then (pixels * rescale_factor - image_mean) / image_std, as NCHW.",
  ]
  let mapping = processor.pixelMapping
  if mapping != .standard {
    graph.metadata["pixel_range"] = mapping.range.description
    graph.metadata["alpha"] = mapping.alpha.rawValue
    graph.metadata["decoding"] =
      mapping.sentences.joined(separator: " ")
      + " Do this before the preprocessing; the student's README.md has the code."
  }
  try write(Data(encode(graph)), toFile: file)
  return graph.metadata
}
