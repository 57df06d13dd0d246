import ComdBasics

/// The images that a record lists beside its messages.
struct ListedImages {
  private(set) var names: [String] = []
  /// The images to which the record gives a number: by the keys of an object, as MiniCPM-V's
  /// `"image": {"<image_00>": …}` does, or by fields such as MMMU's `image_1`.
  private var numbered: [Int: String] = [:]
  /// Those of the record's own fields, which a message may list again.
  private var ofRecord: Set<String> = []

  /// Other tools' names for the field `image`.
  private static let otherFields = [
    "image_path", "image_file", "image_url", "img", "img_path", "picture", "photo", "file_name",
    "filename",
  ]

  init(_ record: JSONValue) throws(DataProblem.Kind) {
    for field in ["images", "image"] + Self.otherFields where field == "image" || names.isEmpty {
      if case .object(let members)? = record[field],
        members.first?.name.utf8.starts(with: "<image".utf8) == true
      {
        try addNumbered(members)
      } else {
        let known = Set(names)
        names = try imagePaths(in: record[field], field).filter { !known.contains($0) } + names
      }
    }
    if names.isEmpty, record.has("image_1"), case .object(let members) = record {
      let fields = members.filter {
        $0.name.hasPrefix("image_") && Int($0.name.dropFirst(6)) != nil
      }
      try addNumbered(fields)
    }
    ofRecord = Set(names)
  }

  private mutating func addNumbered(_ members: [JSONMember]) throws(DataProblem.Kind) {
    try RecordLimit.images.check(members.count)
    for member in members {
      guard let name = try imagePaths(in: member.value, member.name).first else { continue }
      let digits = member.name.utf8.prefix(16).filter { $0 >= 0x30 && $0 <= 0x39 }
      if let number = Int(String(decoding: digits, as: UTF8.self)) { numbered[number] = name }
      names.append(name)
    }
  }

  /// Adds the images that a message lists.
  mutating func add(_ more: [String]) throws(DataProblem.Kind) {
    names += more.filter { !ofRecord.contains($0) }
    try RecordLimit.images.check(names.count)
  }

  /// The image that a numbered placeholder stands for; nil if there is none.
  ///
  /// - Parameter first: the number of the first image, if the record does not number them.
  func image(numbered number: Int, from first: Int) -> String? {
    guard numbered.isEmpty else { return numbered[number] }
    return names.indices.contains(number - first) ? names[number - first] : nil
  }
}

extension JSONValue {
  /// The image path in the first of these fields that is present.
  func image(in fields: [String]) throws(DataProblem.Kind) -> String? {
    var names: [String] = []
    for field in fields where names.isEmpty { names = try imagePaths(in: self[field], field) }
    guard names.allSatisfy({ $0 == names[0] }) else { throw .severalImages(names.count) }
    return names.first
  }
}

/// The images in a field: a path, a list of paths, or an object that contains one.
func imagePaths(in value: JSONValue?, _ field: String) throws(DataProblem.Kind) -> [String] {
  switch value {
  case nil, .null: return []
  case .string(let name): return name.isEmpty ? [] : [name]
  case .array(let values):
    var names: [String] = []
    for value in values {
      names += try imagePaths(in: value, field)
      try RecordLimit.images.check(names.count)
    }
    return names
  case .object:
    if let data = value?["data"]?.text {
      return ["data:\(value?["media_type"]?.text ?? "image/png");base64,\(data)"]
    }
    guard let name = value?["url"] ?? value?["path"] ?? value?["bytes"] else {
      throw .unexpected(
        "object in \(field)", "an image path, a list of them, or an object with `path` or `url`")
    }
    return try imagePaths(in: name, field)
  case .literal, .bool, .integer, .number: throw .unexpected(field, "an image path")
  }
}
