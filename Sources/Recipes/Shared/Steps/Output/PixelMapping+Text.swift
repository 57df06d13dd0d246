package import ComdFormats

extension PixelMapping {
  /// What the mapping does, as sentences for the user; none for the standard mapping.
  package var sentences: [String] {
    var sentences: [String] = []
    if range != .full {
      sentences.append(
        "In 16-bit images, the values from \(range.low) to \(range.high) are scaled to 8 bits, "
          + "and others are clipped.")
    }
    if alpha == .ignore {
      sentences.append("The alpha channel of PNG and TIFF files is ignored.")
    }
    return sentences
  }

  /// The part of a model card that lets other programs do the same as `RawImage.image`.
  package var modelCardSection: String {
    if self == .standard { return "" }
    let alphaStep =
      alpha == .ignore
      ? "    return Image.fromarray(colors.astype(\"uint8\"))"
      : """
          if pixels.shape[2] == 4:
              opacity = pixels[..., 3:].astype(int) >> (8 if pixels.dtype == "uint16" else 0)
              colors = (colors * opacity + 127) // 255 + 255 - opacity
          return Image.fromarray(colors.astype("uint8"))
      """
    return """

      ## Reading images

      \(sentences.joined(separator: " ")) comd does this by itself, as in training. \
      `transformers`, ONNX Runtime and other programs do not: there, read each PNG or TIFF file \
      with this function before any other step. It expects an upright image in gray, RGB or RGBA, \
      in which 0 is black, and whose channels are interleaved.

      ```python
      import imagecodecs
      import numpy
      from PIL import Image

      def read(path):
          pixels = numpy.atleast_3d(imagecodecs.imread(path))
          if pixels.shape[2] < 3:
              pixels = pixels[..., [0, 0, 0, 1][: pixels.shape[2] + 2]]
          colors = pixels[..., :3].astype(int)
          if pixels.dtype == "uint16":
              colors = ((colors - \(range.low)) * 256 // \(range.count)).clip(0, 255)
      \(alphaStep)
      ```

      """
  }
}
