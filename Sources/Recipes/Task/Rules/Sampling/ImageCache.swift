public import ComdMessages
public import ComdSharedRules

/// What a split needs to know about a readable image.
public typealias ImageContent = (digest: Digest, thumbnail: Thumbnail)

/// The images that have been read for a split. None is read twice.
final class ImageCache {
  private let read: ([String]) throws -> [ImageContent?]
  private var contents: [String: ImageContent] = [:]
  private var unreadable: Set<String> = []

  init(read: @escaping ([String]) throws -> [ImageContent?]) { self.read = read }

  /// Nil if the image is unreadable, or has not been loaded.
  subscript(name: String) -> ImageContent? { contents[name] }

  func isKnownToBeUnreadable(_ name: String) -> Bool { unreadable.contains(name) }

  /// Reads the images that are new in one batch, so that all cores can decode them.
  func load(_ names: some Sequence<String>) throws {
    let new = Set(names.filter { contents[$0] == nil && !unreadable.contains($0) }).sorted()
    for (name, content) in zip(new, try read(new)) {
      if let content { contents[name] = content } else { unreadable.insert(name) }
    }
  }

  /// Reads images in their order until `count` are readable, and returns the remaining names.
  func load(readable count: Int, from names: [String]) throws -> [String] {
    var readable = 0
    return try scan(names, missing: { count - readable }, visit: { _, _ in readable += 1 })
  }

  /// Reads images in their order, and never more of them than could still be needed.
  ///
  /// - Parameters:
  ///   - missing: returns how many more images are needed. It is asked before each batch.
  ///   - visit: is called with each readable image.
  /// - Returns: the names that were not reached.
  @discardableResult
  func scan(
    _ names: [String], missing: () -> Int, visit: (String, ImageContent) throws -> Void
  ) throws -> [String] {
    var rest = names[...]
    while !rest.isEmpty, missing() > 0 {
      let batch = rest.prefix(missing())
      rest = rest.dropFirst(batch.count)
      try load(batch)
      for name in batch {
        if let content = contents[name] { try visit(name, content) }
      }
    }
    return Array(rest)
  }
}
