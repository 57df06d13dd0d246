import ComdCoordinatorRuntime
import ComdFormats
import ComdMessages
import ComdSettings
import ComdTaskRules

// The section "Use" of a student's model card, for each kind of student.

extension TaskSettings {
  /// How to get the answers of a vision-language model from `transformers`.
  var transformersUsage: String { transformersUse + preparationUse }

  private var transformersUse: String {
    """

    In `transformers`, load the image processor with `backend="pil"`, which resizes as comd does, \
    and compare with `comd predict --precision f32`. Another backend or precision changes some \
    uncertain answers.

    """
  }

  /// The code for what `transformers`' image processor cannot express.
  private var preparationUse: String {
    guard trims || paddedTiles != nil else { return "" }
    let steps = [trims ? trimming : nil, paddedTiles.map(padding)].compactMap(\.self)
    return """

      comd \(trims ? paddedTiles == nil ? "trims" : "trims and pads" : "pads") this \
      student's images, as in training. `transformers` and other servers do not: there, pass each \
      image through this function first.

      ```python
      import numpy
      from PIL import Image, ImageOps

      def prepare(image):
          image = ImageOps.exif_transpose(image).convert("RGBA")
          white = Image.new("RGBA", image.size, "white")
          image = Image.alpha_composite(white, image).convert("RGB")
      \(steps.joined(separator: "\n"))
          return image
      ```

      """
  }

  /// `Image.trimmed`.
  private var trimming: String {
    """
        # Remove blank margins, if they are at least half of the image.
        pixels, spans = numpy.asarray(image, dtype="int16"), []
        median = numpy.quantile(pixels, 0.5, axis=(0, 1), method="lower")
        ink = (abs(pixels - median) > 32).any(axis=2)
        for sums in (ink.sum(0).cumsum(), ink.sum(1).cumsum()):
            specks = sums[-1] // 200
            start, end = (sums <= specks).sum(), (sums < sums[-1] - specks).sum() + 1
            border = max((end - start) // 16, len(sums) // 32)
            spans.append((max(0, start - border), min(len(sums), end + border)))
        (left, right), (top, bottom) = spans
        if ink.any() and 2 * (right - left) * (bottom - top) <= ink.size:
            image = image.crop((int(left), int(top), int(right), int(bottom)))
    """
  }

  /// `ImageProcessor.padded`.
  private func padding(tiles: Int) -> String {
    """
        # Pad with the mean color, to whole tiles.
        longest, limit, tiles = max(image.size), \(ImageProcessor.paddedSideMax), \(tiles)
        if longest > limit:
            image = image.resize([max(1, side * limit // longest) for side in image.size])
        cell = -(-max(image.size) // tiles)
        short = -(-min(image.size) // cell) * cell
        size = (tiles * cell, short) if image.width >= image.height else (short, tiles * cell)
        padded = Image.new("RGB", size, tuple(map(int, numpy.asarray(image).mean(axis=(0, 1)))))
        padded.paste(image, ((size[0] - image.width) // 2, (size[1] - image.height) // 2))
        image = padded
    """
  }
}

/// For a student of the PyTorch engine.
let adapterUsage = """

  Add `--device cuda` or `--device torch-cpu` for comd's PyTorch engine, which has trained and \
  validated this student. It is a PEFT adapter, and `adapter_config.json` names its base model:

  ```python
  from peft import PeftConfig, PeftModel
  from transformers import AutoImageProcessor, AutoModelForImageTextToText, AutoProcessor

  config = PeftConfig.from_pretrained(THIS_FOLDER)
  base = AutoModelForImageTextToText.from_pretrained(
      config.base_model_name_or_path, revision=config.revision
  )
  model = PeftModel.from_pretrained(base, THIS_FOLDER)
  processor = AutoProcessor.from_pretrained(THIS_FOLDER)
  # comd resizes with Pillow. Another backend or precision changes some uncertain answers.
  processor.image_processor = AutoImageProcessor.from_pretrained(THIS_FOLDER, backend="pil")
  ```

  """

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

extension ModelSettings {
  /// The model's name without its folder, which is not for others to see.
  var publicName: String { hubName?.repository ?? lastPart(of: path) }
}
