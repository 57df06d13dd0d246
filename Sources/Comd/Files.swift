package import Foundation

// Rules for the files that users name as outputs.

/// Creates or replaces a file atomically, by writing a temporary file and renaming it. Symlinks and
/// devices such as `/dev/stdout` are written through, not replaced.
package func write(_ data: Data, toFile path: String) throws {
  let url = URL(fileURLWithPath: path)
  let type = try? FileManager.default.attributesOfItem(atPath: path)[.type] as? FileAttributeType
  if let type, type != .typeRegular { return try data.write(to: url) }
  try FileManager.default.createDirectory(
    at: url.deletingLastPathComponent(), withIntermediateDirectories: true)
  try data.write(to: url, options: .atomic)
}

/// Checks that an option names a new or empty file, or a device, so that nothing is overwritten.
package func requireNew(_ option: String, file path: String) throws {
  var status = stat()
  guard stat(path, &status) == 0 else { return }
  let type = status.st_mode & S_IFMT
  if type == S_IFDIR || type == S_IFREG && status.st_size > 0 { throw taken(option, path) }
}

/// Checks that a folder contains none of the files to be written, and no others that could be
/// mistaken for part of the output.
package func requireNew(_ option: String, folder path: String, _ isWritten: (String) -> Bool) throws
{
  let files = FileManager.default
  if !files.fileExists(atPath: path) { return }
  guard let names = try? files.contentsOfDirectory(atPath: path) else { throw taken(option, path) }
  if let name = names.sorted().first(where: isWritten) { throw taken(option, path + "/" + name) }
}

/// Whether a file belongs to a Hugging Face model: comd writes it, or `transformers` reads it.
package func isModelFile(_ name: String) -> Bool {
  [".json", ".safetensors", ".jinja", ".bin", ".model"].contains { name.hasSuffix($0) }
}

private func taken(_ option: String, _ path: String) -> ComdError {
  .invalidInput(
    "\(option): '\(path)' already exists and would be overwritten: remove it or use another path")
}

/// Refuses a folder, a pipe or a device as an output file that is read again when resuming.
func requireRegularOrAbsent(_ option: String, _ path: String) throws {
  var status = stat()
  guard stat(path, &status) != 0 || status.st_mode & S_IFMT == S_IFREG else {
    throw ComdError.invalidInput("\(option): \(path) is not a regular file; name one")
  }
}

/// Refuses a symbolic link at a path that comd has derived from an output's. The user has not named
/// it, so it may have come with someone else's archive.
package func requireNoLink(_ path: String) throws {
  var status = stat()
  guard lstat(path, &status) != 0 || status.st_mode & S_IFMT != S_IFLNK else {
    throw ComdError.invalidInput(
      "\(path) is a symbolic link, through which comd would overwrite another file: delete it, or "
        + "replace it with a copy")
  }
}

/// Refuses to create a run in a folder in which other users could read it.
///
/// The library leaves its host's umask alone, so only the folder's mode protects the files. A new
/// or empty folder is made private, but one with the user's other files is not changed. For a run
/// that already exists this is only a warning, because its owner may have shared it on purpose.
func requirePrivate(runFolder folder: String, _ reporter: Reporter) throws {
  var status = stat()
  guard stat(folder, &status) == 0, status.st_mode & 0o077 != 0,
    let names = try? FileManager.default.contentsOfDirectory(atPath: folder), !names.isEmpty
  else { return }
  let problem = "other users can access \(folder), and so the run's images and answers"
  guard names.contains("run.sqlite") else {
    throw ComdError.invalidInput("\(problem): use a new folder, or change its mode to 700")
  }
  reporter.warning(problem)
}

/// The absolute path, without symbolic links.
func resolved(_ path: String) -> String {
  URL(filePath: path).absoluteURL.resolvingSymlinksInPath().path
}
