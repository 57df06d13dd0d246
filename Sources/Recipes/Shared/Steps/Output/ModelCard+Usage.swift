package import ComdFormats

// The section "Use" of the model card of a language model or a vision-language model.

extension ModelCard {
  /// How a model's weights are stored.
  package enum Weights {
    case merged
    case adapter
    /// An adapter that the PyTorch engine has trained.
    case torchAdapter
  }

  /// How to ask a model any question, with comd and with `transformers`.
  ///
  /// - Parameter processor: nil if the model has none, or one that only `transformers` reads.
  package static func usage(_ weights: Weights, seesImages: Bool, processor: ImageProcessor?)
    -> String
  {
    let commands =
      seesImages
      ? """
          comd generate --model THIS_FOLDER --image photo.jpg --prompt "YOUR QUESTION"
          comd predict THIS_FOLDER photos --prompt "YOUR QUESTION" --out answers.jsonl
      """
      : #"    comd generate --model THIS_FOLDER --prompt "YOUR QUESTION""#
    let tiles = processor?.pads == true ? processor?.paddedTiles : nil
    return """
      \(usageHeading)

      \(commands)
          comd serve THIS_FOLDER
      \(loading(weights, seesImages: seesImages))\
      \(asking(seesImages: seesImages))\
      \(preparation(trims: processor?.trims == true, paddedTiles: tiles))\
      \(processor?.pixelMapping.modelCardSection ?? "")
      """
  }

  /// The code that defines `model` and `processor`.
  package static func loading(_ weights: Weights, seesImages: Bool = true) -> String {
    let adapter = "It is a PEFT adapter, and `adapter_config.json` names its base model:"
    let introduction =
      switch weights {
      case .merged: "In `transformers`:"
      case .adapter: adapter
      case .torchAdapter:
        "Add `--device cuda` or `--device torch-cpu` for comd's PyTorch engine, which has trained "
          + "and validated this student. " + adapter
      }
    let modelClass = seesImages ? "AutoModelForImageTextToText" : "AutoModelForCausalLM"
    let imports =
      seesImages
      ? "AutoImageProcessor, \(modelClass), AutoProcessor" : "\(modelClass), AutoTokenizer"
    let model =
      weights == .merged
      ? "model = \(modelClass).from_pretrained(THIS_FOLDER)"
      : """
      config = PeftConfig.from_pretrained(THIS_FOLDER)
      base = \(modelClass).from_pretrained(
          config.base_model_name_or_path, revision=config.revision
      )
      model = PeftModel.from_pretrained(base, THIS_FOLDER)
      """
    let processor =
      seesImages
      ? """
      processor = AutoProcessor.from_pretrained(THIS_FOLDER)
      # comd resizes with Pillow. Another backend or precision changes some uncertain answers.
      processor.image_processor = AutoImageProcessor.from_pretrained(THIS_FOLDER, backend="pil")
      """ : "processor = AutoTokenizer.from_pretrained(THIS_FOLDER)"
    return """

      \(introduction)

      ```python
      \(weights == .merged ? "" : "from peft import PeftConfig, PeftModel\n")\
      from transformers import \(imports)

      \(model)
      \(processor)
      ```

      """
  }

  private static func asking(seesImages: Bool) -> String {
    let content =
      seesImages
      ? #"[{"type": "image", "path": "photo.jpg"}, {"type": "text", "text": "YOUR QUESTION"}]"#
      : #""YOUR QUESTION""#
    return """

      Then ask a question:

      ```python
      content = \(content)
      inputs = processor.apply_chat_template(
          [{"role": "user", "content": content}],
          add_generation_prompt=True, tokenize=True, return_dict=True, return_tensors="pt",
      )
      tokens = model.generate(**inputs, max_new_tokens=256, do_sample=False)
      print(processor.decode(tokens[0, inputs["input_ids"].shape[1] :], skip_special_tokens=True))
      ```

      """
  }

  /// The code for what `transformers`' image processor cannot express.
  package static func preparation(trims: Bool, paddedTiles: Int?) -> String {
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
  private static var trimming: String {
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
  private static func padding(tiles: Int) -> String {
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
