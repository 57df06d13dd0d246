import ComdSettings
import ComdSharedSteps
import ComdTaskRules

// The section "Use" of a task's model card, for each kind of student.

extension TaskSettings {
  /// How to get the answers of a vision-language model from `transformers`.
  var transformersUsage: String {
    """

    In `transformers`, load the image processor with `backend="pil"`, which resizes as comd does, \
    and compare with `comd predict --precision f32`. Another backend or precision changes some \
    uncertain answers.
    \(ModelCard.preparation(trims: trims, paddedTiles: paddedTiles))
    """
  }
}

/// - Parameter side: of the encoder's input, in pixels.
func classifierUsage(side: Int) -> String {
  """
      comd export THIS_FOLDER --out student.onnx

  Images are stretched to \(side) × \(side) pixels, as `preprocessor_config.json` says. comd \
  decodes a large JPEG at a reduced size; with Pillow, first call \
  `image.draft("RGB", (\(side), \(side)))`.

  In `transformers`, `AutoModel` loads the encoder. `AutoModelForImageClassification` loads the \
  heads, too, only if `architectures` in `config.json` names such a class.

  """
}

extension ClassifierReport.EarlyExits {
  var usage: String {
    """

    In comd, easy images leave the encoder early (exits after layer \
    \(layers.map(String.init).joined(separator: ", "))), and the evaluation is of those answers. \
    The ONNX file always runs at full depth, so it is slower, and a few of its answers differ.

    """
  }
}
