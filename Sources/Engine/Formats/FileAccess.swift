import Glibc

/// Reads a whole file into memory.
/// - Throws: `FormatError` when it cannot be read or has more than `bytesMax` bytes.
func readFile(_ path: String, bytesMax: Int) throws(FormatError) -> [UInt8] {
  let file = try MappedFile(path: path)
  guard file.count <= bytesMax else {
    throw FormatError(
      file: path, subject: "file",
      problem: .overLimit(found: UInt64(file.count), limit: UInt64(bytesMax)),
      expected: "at most \(bytesMax) bytes", remedy: "check that this is the right file")
  }
  return file.bytes(0..<file.count)
}

/// Whether the path exists, even as a broken link. So a file that exists but cannot be read leads
/// to an error when it is opened, and is not treated as absent.
package func isThere(_ path: String) -> Bool {
  var status = stat()
  return unsafe lstat(path, &status) == 0
}

/// Writes a file under a temporary name, and renames it when it is complete and on disk.
///
/// `finish()` makes the file visible; without it, nothing is left behind.
struct FileWriter: ~Copyable {
  let path: String
  private let partPath: String
  private let descriptor: Int32

  init(path: String) throws(FormatError) {
    let partPath = path + ".part"
    let descriptor = unsafe open(partPath, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0o644)
    guard descriptor >= 0 else { throw unreadable(partPath) }
    self.path = path
    self.partPath = partPath
    self.descriptor = descriptor
  }

  func append(_ bytes: [UInt8]) throws(FormatError) {
    var written = 0
    while written < bytes.count {
      let step = unsafe bytes.withUnsafeBytes { memory in
        unsafe write(
          descriptor, memory.baseAddress.map { unsafe $0 + written }, memory.count - written)
      }
      if step < 0 && errno == EINTR { continue }
      guard step > 0 else { throw unreadable(partPath) }
      written += step
    }
  }

  consuming func finish() throws(FormatError) {
    guard fsync(descriptor) == 0, unsafe rename(partPath, path) == 0 else {
      throw unreadable(partPath)
    }
  }

  deinit {
    close(descriptor)
    unsafe unlink(partPath)
  }
}

func writeFile(_ path: String, _ bytes: [UInt8]) throws(FormatError) {
  let writer = try FileWriter(path: path)
  try writer.append(bytes)
  try writer.finish()
}

/// The files of a Hugging Face folder that are read besides the weights.
public let modelMetadataFiles = [
  "config.json", "generation_config.json", "tokenizer.json", "tokenizer_config.json",
  "chat_template.jinja", "chat_template.json", "preprocessor_config.json",
  "processor_config.json", "model.safetensors.index.json", AdapterConfig.fileName,
]
