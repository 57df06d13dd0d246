import Foundation

/// The form in which `comd predict` and `comd label` write their answers.
public enum OutputFormat: String, CaseIterable, Sendable {
  /// A file with a line of JSON for each image.
  case jsonl
  /// A file with the columns `image`, `answer`, `confidence`, `source` and `note`.
  case csv
  /// A folder for each class, with symbolic links to its images.
  case links
  /// A folder for each class, with copies of its images.
  case copies

  /// The format that the user has named or, without one, that of the output's extension.
  ///
  /// - Throws: `invalidInput` if the output's name promises another format.
  package init(_ named: OutputFormat?, out: String) throws(ComdError) {
    if out.isEmpty || out == "-" {
      throw .invalidInput("--out takes the name of a file or a folder, such as answers.csv")
    }
    let fileExtension = URL(filePath: out).pathExtension.lowercased()
    if ["tsv", "parquet", "xlsx"].contains(fileExtension) {
      throw .invalidInput(
        "--out: comd does not write .\(fileExtension) files; end the name in .jsonl or .csv")
    }
    let implied = ["jsonl": Self.jsonl, "csv": .csv][fileExtension]
    if let named, let implied, named != implied {
      throw .invalidInput(
        "--out ends in .\(fileExtension), but --format is \(named.rawValue): change one of them")
    }
    self = named ?? implied ?? .jsonl
    var isFolder = ObjCBool(false)
    _ = FileManager.default.fileExists(atPath: out, isDirectory: &isFolder)
    if !makesClassFolders, isFolder.boolValue || out.hasSuffix("/") {
      throw .invalidInput(
        "--out: \(out) is not a regular file; name one, or pass --format links or --format copies "
          + "to get a folder for each class")
    }
  }

  var makesClassFolders: Bool { self == .links || self == .copies }
}
