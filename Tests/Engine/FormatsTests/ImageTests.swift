import Foundation
import TestSupport
import Testing

@testable import ComdFormats

private func levels(_ image: Image) -> [Float] { image.pixels.map { Float($0) } }

private func decode(_ name: String) throws -> Image {
  try Image.decode(fixtureBytes("images/\(name)"), name: name)
}

@Suite("An image")
struct ImageTests {
  @Test("of every kind is decoded to Pillow's pixels")
  func decoded() throws {
    let expected = try TensorStore(safetensors: fixture("images/decoded.safetensors"))
    #expect(expected.names.count == 127)
    for name in expected.names {
      let image = try decode(name)
      #expect(try expected.shape(of: name) == [image.height, image.width, 3])
      #expect(try levels(image) == expected.floats(name), "\(name)")
    }
  }

  @Test("that libraries round differently is within 2 levels of Pillow's pixels")
  func close() throws {
    let expected = try TensorStore(safetensors: fixture("images/close/decoded.safetensors"))
    #expect(expected.names.count == 10)
    for name in expected.names
    where ImageFormat.hasLibheif || name.hasSuffix(".tif") || name.hasSuffix(".bmp") {
      let image = try decode("close/\(name)")
      #expect(try expected.shape(of: name) == [(image.height + 3) / 4, (image.width + 3) / 4, 3])
      let sampled = image.pixels.indices
        .filter { $0 / 3 % image.width % 4 == 0 && $0 / 3 / image.width % 4 == 0 }
        .map { Float(image.pixels[$0]) }
      #expect(try zip(sampled, expected.floats(name)).allSatisfy { abs($0 - $1) <= 2 }, "\(name)")
    }
  }

  @Test("in HEIC or AVIF names the package to install if libheif is missing")
  func withoutLibheif() throws {
    for name in ["rgb.heic", "rgb.avif"] {
      let bytes = try fixtureBytes("images/close/\(name)")
      let error = #expect(throws: ImageFormat.Unsupported.self) {
        try ImageFormat(of: bytes, hasLibheif: false)
      }
      #expect(error?.lacksLibrary == true && error?.remedy.contains("libheif1") == true)
    }
  }

  @Test("that Pillow rejects is rejected")
  func refused() throws {
    let names = try FileManager.default.contentsOfDirectory(atPath: fixture("images/refused"))
    #expect(names.count == 11)
    for name in names {
      #expect(throws: FormatError.self, "\(name)") { try decode("refused/\(name)") }
    }
  }

  @Test("is resized bit-identically to Pillow")
  func resized() throws {
    let expected = try TensorStore(safetensors: fixture("images/resized.safetensors"))
    let source = try decode("rgb.png")
    #expect(expected.names.count == 16)
    for name in expected.names {
      let words = name.split(separator: " ")
      let filter: ResampleFilter = words[0] == "bilinear" ? .bilinear : .bicubic
      let width = try #require(Int(words[1]))
      let height = try #require(Int(words[2]))
      let result = source.resized(width: width, height: height, filter)
      #expect(result.width == width && result.height == height)
      #expect(try levels(result) == expected.floats(name), "\(name)")
    }
  }

  @Test("is resized as by the reference implementation, for any size")
  func resizedAsNaively() {
    var state: UInt32 = 1
    func random() -> UInt8 {
      state = state &* 1_664_525 &+ 1_013_904_223
      // Half of the values are extremes, whose weighted sums fall outside 0…255.
      return state >> 31 == 0 ? UInt8(state >> 16 & 255) : state >> 30 & 1 == 0 ? 0 : 255
    }
    let sizes = [
      (1, 1, 5, 7), (1, 9, 3, 4), (2, 2, 2, 5), (3, 2, 1, 1), (7, 5, 21, 2), (22, 3, 5, 3),
      (64, 8, 64, 3), (65, 31, 33, 47), (43, 90, 86, 7), (129, 6, 100, 13),
    ]
    for (width, height, newWidth, newHeight) in sizes {
      let source = Image(
        width: width, height: height, pixels: (0..<3 * width * height).map { _ in random() })
      for filter in [ResampleFilter.bilinear, .bicubic] {
        let result = source.resized(width: newWidth, height: newHeight, filter)
        let isSame = result == source.resizedNaively(width: newWidth, height: newHeight, filter)
        #expect(isSame, "\(width)×\(height) to \(newWidth)×\(newHeight)")
      }
    }
  }

  @Test("can be cropped anywhere, with black padding")
  func region() {
    let source = Image(width: 5, height: 4, pixels: (0..<60).map { UInt8($0 + 1) })
    for (top, left, height, width) in [(1, 2, 2, 3), (-2, -1, 9, 8), (3, 4, 2, 2), (0, 7, 2, 2)] {
      let part = source.region(
        top: top, left: left, ImageProcessor.Size(height: height, width: width))
      for place in 0..<3 * height * width {
        let (x, y) = (place / 3 % width + left, place / 3 / width + top)
        let isInside = (0..<5).contains(x) && (0..<4).contains(y)
        #expect(part.pixels[place] == (isInside ? source.pixels[3 * (5 * y + x) + place % 3] : 0))
      }
    }
  }

  @Test(
    "truncated at any point is rejected, unless no image data is lost",
    arguments: [
      "rgb.png", "interlaced.png", "palette.png", "jpeg-444.jpg", "jpeg-progressive.jpg",
      "jpeg-cmyk.jpg", "lossy-alpha.webp", "animated.webp", "rgb.tif", "rgb.bmp", "palette.bmp",
      "interlaced.gif",
    ])
  func truncated(_ name: String) throws {
    let whole = try fixtureBytes("images/\(name)")
    let image = try Image.decode(whole, name: name)
    for count in 0..<whole.count {
      let cut = try? Image.decode(Array(whole[..<count]), name: name)
      #expect(cut == nil || cut == image && count >= whole.count - 12, "\(name) cut to \(count)")
    }
  }

  @Test("with any one corrupt byte is decoded or rejected, and never crashes")
  func damaged() throws {
    for name in [
      "interlaced.png", "palette-4bit.png", "jpeg-progressive.jpg", "jpeg-cmyk.jpg",
      "turned-6.png", "turned-6.jpg", "turned-alpha.webp", "xmp-beside-exif.webp", "animated.webp",
      "tiles.tif", "fax.tif", "alpha.bmp", "short-palette.bmp", "inset-transparent.gif",
    ] {
      let whole = try fixtureBytes("images/\(name)")
      for index in whole.indices {
        var bytes = whole
        bytes[index] ^= 0xFF
        do {
          let image = try Image.decode(bytes, name: name, limit: 1 << 20)
          #expect(image.pixels.count == 3 * image.width * image.height)
        } catch { #expect(error.file == name) }
      }
    }
  }

  @Test(
    "in an unsupported format, or a file that is not an image, is identified in the error",
    arguments: [
      ("BMW and other cars, as text", "no image data"), ("\0\0\0 ftypisom", "a video"),
      ("%PDF-1.7", "PDF"), ("\n<!DOCTYPE html>", "markup, probably a server's error page"),
      ("version https://git-lfs.github.com/spec/v1", "a Git LFS pointer instead of the image"),
      ("", "an empty file"), ("abc", "no image data"),
    ])
  func otherFormat(start: String, name: String) {
    let error = formatError { _ = try Image.decode(Array(start.utf8), name: "x.jpg") }
    #expect(error?.problem == .unsupported(found: name) && error?.file == "x.jpg")
  }

  @Test("with more pixels than the limit is rejected before allocation")
  func bomb() throws {
    var bytes = try fixtureBytes("images/jpeg-444.jpg")
    let frame = try #require(
      bytes.indices.first { bytes[$0] == 0xFF && bytes[$0 + 1] == 0xC0 })
    bytes.replaceSubrange(frame + 5..<frame + 9, with: [0xFF, 0xDC, 0xFF, 0xDC])
    #expect(
      formatError { _ = try Image.decode(bytes, name: "x.jpg") }?.problem
        == .overLimit(found: 65_500 * 65_500, limit: UInt64(Image.pixelsMax)))
    for name in ["rgb.tif", "rgb.bmp", "still.gif"] {
      let bytes = try fixtureBytes("images/\(name)")
      #expect(
        formatError { _ = try Image.decode(bytes, name: name, limit: 34) }?.problem
          == .overLimit(found: 35, limit: 34))
    }
  }

  @Test("in TIFF is rejected if its tiles are much larger than itself")
  func tileBomb() throws {
    var bytes = try fixtureBytes("images/tiles.tif")
    // The entries for the tiles' width and length: tag, type, count and value.
    for tag: UInt8 in [0x42, 0x43] {
      let entry = try #require(bytes.firstRange(of: [tag, 1, 4, 0, 1, 0, 0, 0, 16, 0]))
      bytes.replaceSubrange(entry.suffix(2), with: [0, 0x40])
    }
    #expect(
      formatError { _ = try Image.decode(bytes, name: "x.tif") }?.problem
        == .malformed(found: "tiles or strips much larger than the image"))
  }
}

@Suite("An image processor")
struct ImageProcessorTests {
  @Test(
    "gives the pixel values of transformers with Pillow",
    arguments: ["clip", "bit", "bilinear", "padded", "siglip", "tiles", "unscaled"])
  func golden(_ name: String) throws {
    let processor = try #require(try ImageProcessor.find(in: fixture("images/processor-\(name)")))
    let expected = try TensorStore(safetensors: fixture("images/processed.safetensors"))
    for file in ["wide.png", "tall.png", "tiny.png"] {
      let values = try processor.pixelValues(fixtureBytes("images/\(file)"), name: file)
      let key = "\(name) \(file)"
      let tiles = values.imageSize == nil ? [] : [values.tileCount]
      #expect(try expected.shape(of: key) == tiles + [3, values.height, values.width])
      #expect(try relativeDifference(values.values, expected.floats(key)) == 0, "\(key)")
    }
  }

  @Test(
    "survives a save and load round trip",
    arguments: ["clip", "bit", "bilinear", "padded", "siglip", "tiles", "unscaled"])
  func saved(_ name: String) throws {
    let processor = try #require(try ImageProcessor.find(in: fixture("images/processor-\(name)")))
    try withTemporaryFolder { folder in
      try processor.save(folder: folder)
      #expect(try ImageProcessor.find(in: folder) == processor)
    }
  }

  @Test("selects LLaVA-NeXT's resolution for an image, and drops the features of its padding")
  func tiling() throws {
    let store = try TensorStore(safetensors: fixture("images/tiling.safetensors"))
    let numbers = try store.floats("tiling").map { Int($0) }
    #expect(numbers.count == 159 * 8)
    for row in stride(from: 0, to: numbers.count, by: 8) {
      let size = ImageProcessor.Size(height: numbers[row], width: numbers[row + 1])
      let best = size.best(of: ImageProcessor.usualResolutions)
      let kept = TiledFeatures(image: size, resolution: best, tile: 336, side: 24)
      let found = [
        best.height, best.width, kept.lines.lowerBound, kept.lines.upperBound,
        kept.columns.lowerBound, kept.columns.upperBound,
      ]
      #expect(found == Array(numbers[row + 2..<row + 8]), "\(size)")
    }
  }

  @Test("is found in a processor_config.json, has defaults, and accepts sizes as plain numbers")
  func forms() throws {
    let clip = ImageProcessor(
      resize: .shortestEdge(224), crop: ImageProcessor.Size(height: 224, width: 224))
    #expect(try ImageProcessor(json: Array("{}".utf8), name: "x") == clip)
    #expect(
      try ImageProcessor(json: Array(#"{"size": 224, "crop_size": 224}"#.utf8), name: "x") == clip)
    try withTemporaryFolder { folder in
      let text = #"{"image_processor": {"image_processor_type": "BitImageProcessor"}}"#
      _ = try write(text.utf8, folder, "processor_config.json")
      #expect(try ImageProcessor.find(in: folder)?.kind == .bit)
    }
    let siglip = ImageProcessor(
      kind: .siglip, resize: .exact(ImageProcessor.Size(height: 224, width: 224)), crop: nil,
      normalization: .half)
    let named = #"{"image_processor_type": "SiglipImageProcessor"}"#
    #expect(try ImageProcessor(json: Array(named.utf8), name: "x") == siglip)
  }

  @Test("rejects an image so elongated that resizing would exceed the limit")
  func longImage() {
    let processor = ImageProcessor(resize: .shortestEdge(336), crop: nil)
    let line = Image(
      width: 30_000, height: 1, pixels: [UInt8](repeating: 9, count: 90_000))
    guard case .overLimit = formatError({ _ = try processor.pixelValues(of: line) })?.problem else {
      Issue.record("3.4 thousand million pixels were made")
      return
    }
  }

  @Test(
    "with unsupported settings is rejected, naming the key",
    arguments: [
      (#"{"image_processor_type": "ViTImageProcessor"}"#, "image_processor_type"),
      (#"{"resample": 4}"#, "resample"), (#"{"size": 0}"#, "size"),
      (#"{"size": {"height": 5}}"#, "size.width"),
      (#"{"size": {"longest_edge": 5}}"#, "size.longest_edge"),
      (#"{"crop_size": {"height": 5}}"#, "crop_size.width"), (#"{"do_pad": true}"#, "do_pad"),
      (#"{"image_mean": [1, 2]}"#, "image_mean"), (#"{"image_std": [0, 1, 1]}"#, "image_std"),
      (
        #"{"image_processor_type": "LlavaNextImageProcessor", "crop_size": 336}"#, "crop_size"
      ),
      (
        #"{"image_processor_type": "LlavaNextImageProcessor", "image_grid_pinpoints": [[224, 9]]}"#,
        "image_grid_pinpoints"
      ),
      (#"{"do_resize": 1}"#, "do_resize"), (#"{"rescale_factor": 0}"#, "rescale_factor"),
    ])
  func refused(_ text: String, _ key: String) {
    #expect(
      formatError { _ = try ImageProcessor(json: Array(text.utf8), name: "x") }?.subject
        == "key \(key)")
  }
}
