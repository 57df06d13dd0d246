import ComdFormats
public import ComdMessages
import ComdPlatform
import Foundation

/// The Hugging Face Hub, and its local cache in the layout of `huggingface_hub`:
///
///     models--OWNER--NAME/refs/REVISION             the commit
///                         blobs/HASH                the content of a file
///                         snapshots/COMMIT/FILE     a link to it
public struct ModelHub: Sendable {
  let connection: HubConnection
  let cache: String
  let isOffline: Bool
  /// The timeout of a metadata request, and how long a download may stall.
  let timeouts: (metadata: Duration, download: Duration)

  /// Uses the same environment variables and token file as `huggingface_hub`.
  ///
  /// - Parameters:
  ///   - pause: the delay before the first retry; it doubles with each retry.
  ///   - onNotice: receives warnings, such as the reason for a retry.
  public init(
    environment: [String: String], pause: Duration = .seconds(1),
    onNotice: @escaping @Sendable (String) -> Void = { _ in }
  ) {
    let set = environment.filter { !$0.value.isEmpty }
    func path(_ written: String) -> String {
      let expanded = written.replacing(/\$(\w+)|\$\{(\w+)\}/) { match in
        environment[String(match.1 ?? match.2 ?? "")] ?? String(match.0)
      }
      return absolutePath(expanded, home: set["HOME"])
    }
    func isOn(_ value: String?) -> Bool {
      ["1", "true", "yes", "on"].contains(value?.lowercased())
    }
    func timeout(_ name: String) -> Duration {
      .seconds(min(max(set[name].flatMap { Int($0) } ?? 0, 60), 3_600))
    }
    let home = set["HF_HOME"] ?? (set["XDG_CACHE_HOME"] ?? "~/.cache") + "/huggingface"
    cache = path(set["HF_HUB_CACHE"] ?? set["HUGGINGFACE_HUB_CACHE"] ?? home + "/hub")
    let file = path(set["HF_TOKEN_PATH"] ?? home + "/token")
    let sources = ["HF_TOKEN", "HUGGING_FACE_HUB_TOKEN"].map { ($0, set[$0]) }
    let tokens = (sources + [(file, text(ofFile: file))]).compactMap { source, text in
      firstWord(text).map { HubConnection.Token(value: $0, source: source) }
    }
    connection = HubConnection(
      endpoint: set["HF_ENDPOINT"] ?? "https://huggingface.co",
      token: isOn(set["HF_HUB_DISABLE_IMPLICIT_TOKEN"]) ? nil : tokens.first, pause: pause,
      onNotice: onNotice)
    isOffline = isOn(set["HF_HUB_OFFLINE"] ?? set["TRANSFORMERS_OFFLINE"])
    timeouts = (timeout("HF_HUB_ETAG_TIMEOUT"), timeout("HF_HUB_DOWNLOAD_TIMEOUT"))
  }

  /// Resolves the files that a model needs. A model that was downloaded before needs no request to
  /// the Hub; one that another program downloaded works even if the Hub is unreachable.
  ///
  /// A commit never changes, so its cached files take precedence over what the Hub says of it.
  ///
  /// - Parameter isWhole: also the files that only other programs read, such as the model's code.
  /// - Throws: `HubError`.
  public func snapshot(of name: HubName, isWhole: Bool = false) throws -> HubSnapshot {
    var known = HubSnapshot(
      hub: self, name: name, commit: name.revision, isWhole: isWhole, files: [])
    let isPinned = isHex(name.revision, digits: 40)
    if !isPinned, let commit = firstWord(text(ofFile: known.reference)), HubName.isPlain(commit) {
      known.commit = commit
    }
    known.files = known.recordedFiles ?? []
    if !known.files.isEmpty, known.missing.isEmpty { return known.reportingEdits() }
    do {
      if isOffline { throw HubError(name, .offline) }
      // Waiting is pointless if there is a copy to fall back on.
      let retries = known.isUsable ? 0 : HubConnection.retriesMax
      let commit = try self.commit(of: name, retries: retries)
      guard !isPinned || commit == name.revision else { throw HubError(name, .notUnderstood) }
      var found = HubSnapshot(hub: self, name: name, commit: commit, isWhole: isWhole, files: [])
      if let files = found.recordedFiles {
        found.files = files
        return found.reportingEdits()
      }
      let listed = try ask(for: name, commit: commit, isWhole: isWhole, retries: retries)
      guard let file = listed.contradictedFile else { return listed.reportingEdits() }
      known = found
      throw HubError(name, .contradictsCache(file: "\(found.folder)/\(file)"))
    } catch {
      guard known.isUsable else { throw error }
      if !isOffline { connection.onNotice("using the cached copy of \(name), because \(error)") }
      return known
    }
  }

  private func commit(of name: HubName, retries: Int) throws -> String {
    struct Revision: Decodable { var sha: String }
    let revision = name.revision.replacing("/", with: "%2F")
    guard let found = try document(Revision.self, "revision/\(revision)", name, retries) else {
      throw HubError(name, whyMissing(name))
    }
    guard isHex(found.sha, digits: 40) else { throw HubError(name, .notUnderstood) }
    return found.sha
  }

  /// The files of a commit.
  private func listing(of name: HubName, commit: String, retries: Int) throws -> [HubFile] {
    struct Revision: Decodable {
      struct Sibling: Decodable {
        struct Large: Decodable { var sha256: String }
        var rfilename: String
        var size: Int
        var blobId: String
        var lfs: Large?
      }
      var siblings: [Sibling]
    }
    // Some mirrors do not have this route, and its first page ends after 1,000 entries.
    if let tree = try document([HubFile].self, "tree/\(commit)", name, retries), tree.count < 1_000
    {
      return tree
    }
    guard let found = try document(Revision.self, "revision/\(commit)?blobs=true", name, retries)
    else { throw HubError(name, connection.denial) }
    return found.siblings.map {
      HubFile(
        path: $0.rfilename, size: $0.size, oid: $0.blobId, lfs: $0.lfs.map { .init(oid: $0.sha256) }
      )
    }
  }

  private func ask(for name: HubName, commit: String, isWhole: Bool, retries: Int) throws
    -> HubSnapshot
  {
    var all = try listing(of: name, commit: commit, retries: retries)
    // A PEFT adapter names its own base model, so the weights beside it are not loaded; nor is an
    // adapter without its config. Other programs may want either.
    if !isWhole {
      let adapter = AdapterConfig.weightsName
      let isAdapter = Set(all.map(\.path)).isSuperset(of: [AdapterConfig.fileName, adapter])
      all.removeAll {
        isAdapter ? $0.isWeights && $0.path != adapter : $0.path.hasPrefix("adapter_")
      }
    }
    let hasOneFile = all.contains { $0.path == "model.safetensors" }
    let files = all.filter { file in
      if hasOneFile, file.isWeights || file.path.hasSuffix(".index.json") {
        return ["model.safetensors", AdapterConfig.weightsName].contains(file.path)
      }
      return file.isWeights || modelMetadataFiles.contains(file.path)
        || isWhole && file.isSupplement
    }
    if files.contains(where: \.isHidden) { throw HubError(name, connection.denial) }
    guard files.allSatisfy(\.isValid), Set(files.map(\.path)).count == files.count else {
      throw HubError(name, .notUnderstood)
    }
    guard files.contains(where: \.isWeights),
      files.contains(where: { ["config.json", AdapterConfig.fileName].contains($0.path) })
    else { throw HubError(name, .noWeights) }
    return HubSnapshot(hub: self, name: name, commit: commit, isWhole: isWhole, files: files)
  }

  /// - Parameter retries: 0 if there is a cached copy, which also shortens the timeout.
  /// - Returns: nil if the document does not exist or access to it is denied.
  private func document<Value: Decodable>(
    _: Value.Type, _ path: String, _ name: HubName, _ retries: Int
  ) throws -> Value? {
    let limit = retries == 0 ? .seconds(10) : timeouts.metadata
    let reply = try connection.get(
      "/api/models/\(name.repository)/\(path)", for: name, within: limit, retries: retries)
    switch reply.status {
    case 200:
      guard let value = try? JSONDecoder().decode(Value.self, from: reply.data) else {
        throw HubError(name, .notUnderstood)
      }
      return value
    case 401, 403, 404: return nil
    case _: throw HubError(name, .unreachable("status \(reply.status)"))
    }
  }

  private func whyMissing(_ name: HubName) -> HubError.Reason {
    struct Entry: Decodable { var id: String }
    func get(_ route: String) -> HTTPReply? {
      try? connection.get("/api/models" + route, for: name, within: .seconds(60), retries: 0)
    }
    if name.revision != "main", get("/\(name.repository)")?.status == 200 { return .noRevision }
    // The typo may be in the owner or in the name.
    for query in ["author=\(name.owner)", "search=\(name.name)"] {
      let reply = get("?\(query)&sort=downloads&limit=200")
      let entries = (try? JSONDecoder().decode([Entry].self, from: reply?.data ?? Data())) ?? []
      let others = entries.prefix(200).compactMap { HubName($0.id) { _ in false }?.repository }
      let near = others.map { (edits: $0.difference(from: name.repository).count, name: $0) }
      if let best = near.min(by: <), (1...4).contains(best.edits) { return .misspelt(best.name) }
    }
    return connection.rejection ?? .missing
  }
}

private func text(ofFile path: String) -> String? {
  try? String(contentsOfFile: path, encoding: .utf8)
}

private func firstWord(_ text: String?) -> String? {
  text?.split(whereSeparator: \.isWhitespace).first.map(String.init)
}

func isHex(_ text: String, digits: Int) -> Bool {
  text.utf8.count == digits && text.allSatisfy { "0123456789abcdef".contains($0) }
}

/// Why a Hub model cannot be downloaded, and what to do.
public struct HubError: Error, CustomStringConvertible {
  enum Reason: Equatable {
    case missing, noRevision, noWeights, offline, notUnderstood
    case misspelt(String)
    case gated(hasToken: Bool)
    case tokenRejected(source: String)
    case contradictsCache(file: String)
    case unreachable(String)
    case damaged(file: String)
    case unwritable(cache: String, String)
  }

  let name: HubName
  let reason: Reason

  init(_ name: HubName, _ reason: Reason) {
    self.name = name
    self.reason = reason
  }

  public var description: String {
    switch reason {
    case .missing:
      "\(name) is neither a local folder nor a model on the Hugging Face Hub; if it is private, "
        + "set HF_TOKEN"
    case .misspelt(let other): "\(name.repository) is not on the Hub; did you mean \(other)?"
    case .noRevision:
      "\(name.repository) has no revision \(name.revision); specify a branch, tag or commit after @"
    case .gated(let hasToken):
      "\(name) is gated: accept its terms on its Hugging Face Hub page, "
        + (hasToken ? "with the account that owns your token" : "and set HF_TOKEN")
    case .tokenRejected(let source):
      "\(name) is not a public model, and the Hub rejected the token in \(source), which may have "
        + "expired; check the name, and run `hf auth login` or set HF_TOKEN"
    case .contradictsCache(let file):
      "the Hub's file list for \(name) disagrees with the cache about \(file); check HF_ENDPOINT, "
        + "or delete that snapshot if the cache is wrong"
    case .noWeights:
      "\(name) has no config.json with safetensors weights, nor a PEFT adapter in safetensors; "
        + "download a GGUF file manually and pass its path"
    case .offline: "\(name) is not in the cache, and HF_HUB_OFFLINE disables downloads"
    case .notUnderstood: "the Hub returned an invalid file list for \(name); check HF_ENDPOINT"
    case .unreachable(let why):
      "\(name) cannot be downloaded from the Hub (\(why)); check the network and HF_ENDPOINT. "
        + "Rerun the command to resume the download"
    case .damaged(let file):
      "\(file) of \(name) repeatedly failed checksum verification; check your "
        + "proxy and HF_ENDPOINT"
    case .unwritable(let cache, let why):
      "\(name) cannot be written to \(cache) (\(why)); set HF_HOME to another folder"
    }
  }
}
