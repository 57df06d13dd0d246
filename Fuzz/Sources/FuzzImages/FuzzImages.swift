import ComdFormats

/// Any input decodes as an image into pixel values and can be exported, or yields a `FormatError`.
@_cdecl("LLVMFuzzerTestOneInput")
public func fuzzOneInput(_ start: UnsafePointer<UInt8>, _ count: Int) -> CInt {
  let bytes = [UInt8](UnsafeBufferPointer(start: start, count: count))
  let edge = ImageProcessor.Size(height: 8, width: 8)
  let processor = ImageProcessor(resize: .shortestEdge(8), crop: edge)
  var tiling = processor
  tiling.resolutions = [(8, 16), (24, 8), (16, 16)].map { .init(height: $0.0, width: $0.1) }
  _ = try? DataURL.decode("data:;base64," + String(decoding: bytes, as: UTF8.self))
  do throws(FormatError) {
    // Small images only: the limit is tested elsewhere, and time is better spent on more inputs.
    let image = try Image.decode(bytes, name: "input", limit: 1 << 16)
    let values = try processor.pixelValues(of: image, name: "input")
    precondition(values.values.count == 3 * 8 * 8, "pixel values of another size")
    let tiles = try tiling.pixelValues(of: image, name: "input")
    precondition(tiles.values.count == tiles.tileCount * 3 * 8 * 8, "tiles of another size")
    let mapping = PixelMapping(range: PixelRange(low: 100, high: 4_095), alpha: .ignore)
    let mapped = try Image.decode(bytes, name: "input", mapping: mapping)
    precondition(mapped.pixels.count == image.pixels.count, "a mapped image of another size")
    _ = try PixelProfile(bytes, name: "input")
    let exported = try ExportedImage(bytes, name: "input", within: .init(bytes: 4_096, edge: 64))
    precondition(exported.bytes.count <= 4_096, "an exported image over its limit")
  } catch {
    precondition(error.file == "input", "an error that does not name its file")
  }
  return 0
}
