public import Domain
import HTTPClient
import Foundation
import Formats

/// The Hugging Face Hub, and its local cache in the layout of `huggingface_hub`:
///
///     models--OWNER--NAME/refs/REVISION             the commit
///                         blobs/HASH                the content of a file
///                         snapshots/COMMIT/FILE     a link to it
public struct ModelHub: Sendable {
  let endpoint: String
  let cache: String
  let token: String?
  let isOffline: Bool
  /// The delay before the first retry of a file; it doubles with each retry.
  var pause = Duration.seconds(1)

  /// Uses the same environment variables and token file as `huggingface_hub`.
  public init(environment: [String: String]) {
    let set = environment.filter { !$0.value.isEmpty }
    let user = set["HOME"] ?? NSHomeDirectory()
    func path(_ name: String) -> String? {
      set[name].map {
        URL(filePath: $0.hasPrefix("~/") ? user + $0.dropFirst() : $0).absoluteURL.path
      }
    }
    let home = path("HF_HOME") ?? (path("XDG_CACHE_HOME") ?? user + "/.cache") + "/huggingface"
    cache = path("HF_HUB_CACHE") ?? path("HUGGINGFACE_HUB_CACHE") ?? home + "/hub"
    endpoint = (set["HF_ENDPOINT"] ?? "https://huggingface.co").trimmingCharacters(in: ["/"])
    token = firstWord(set["HF_TOKEN"] ?? text(ofFile: path("HF_TOKEN_PATH") ?? home + "/token"))
    isOffline = ["1", "true", "yes", "on"].contains(set["HF_HUB_OFFLINE"]?.lowercased())
  }

  /// Resolves the files that a model needs. A model that was downloaded before needs no request to
  /// the Hub; one that another program downloaded works even if the Hub is unreachable.
  ///
  /// - Parameter isWhole: also the files that only other programs read, such as the model's code.
  /// - Throws: `HubError`.
  public func snapshot(of name: HubName, isWhole: Bool = false) throws -> HubSnapshot {
    var known = HubSnapshot(
      hub: self, name: name, commit: name.revision, isWhole: isWhole, files: [])
    known.commit = firstWord(text(ofFile: known.reference)) ?? name.revision
    if let files = try? JSONDecoder().decode(
      [HubFile].self, from: Data(contentsOf: URL(filePath: known.list)))
    {
      known.files = files
      if known.missing.isEmpty { return known }
    }
    do {
      return try ask(for: name, isWhole: isWhole)
    } catch {
      let present = (try? FileManager.default.contentsOfDirectory(atPath: known.folder)) ?? []
      guard known.files.isEmpty, present.contains(where: HubFile.isWeights) else { throw error }
      return known
    }
  }

  private func ask(for name: HubName, isWhole: Bool) throws -> HubSnapshot {
    struct Revision: Decodable { var sha: String }
    let revision = name.revision.replacing("/", with: "%2F")
    let commit = try document(Revision.self, "revision/\(revision)", name).sha
    guard isHex(commit, digits: 40) else { throw HubError(name, .notUnderstood) }
    let all = try document([HubFile].self, "tree/\(commit)", name)
    let hasOneFile = all.contains { $0.path == "model.safetensors" }
    let files = all.filter { file in
      if hasOneFile, file.isWeights || file.path.hasSuffix(".index.json") {
        return file.path == "model.safetensors"
      }
      return file.isWeights || modelMetadataFiles.contains(file.path)
        || isWhole && file.isSupplement
    }
    if files.contains(where: \.isHidden) { throw HubError(name, .gated(hasToken: token != nil)) }
    guard files.allSatisfy(\.isValid), Set(files.map(\.path)).count == files.count else {
      throw HubError(name, .notUnderstood)
    }
    guard files.contains(where: \.isWeights), files.contains(where: { $0.path == "config.json" })
    else { throw HubError(name, .noWeights) }
    return HubSnapshot(hub: self, name: name, commit: commit, isWhole: isWhole, files: files)
  }

  private func document<Value: Decodable>(_: Value.Type, _ path: String, _ name: HubName) throws
    -> Value
  {
    if isOffline { throw HubError(name, .offline) }
    let reply: (status: Int, data: Data)
    do {
      reply = try httpGet("\(endpoint)/api/models/\(name.repository)/\(path)", key: token)
    } catch {
      throw HubError(name, .unreachable("\(error)"))
    }
    switch reply.status {
    case 200:
      guard let value = try? JSONDecoder().decode(Value.self, from: reply.data) else {
        throw HubError(name, .notUnderstood)
      }
      return value
    case 401, 403, 404: throw HubError(name, whyMissing(name))
    case _: throw HubError(name, .unreachable("status \(reply.status)"))
    }
  }

  private func whyMissing(_ name: HubName) -> HubError.Reason {
    struct Entry: Decodable { var id: String }
    let models = "\(endpoint)/api/models"
    if name.revision != "main",
      (try? httpGet("\(models)/\(name.repository)", key: token))?.status == 200
    {
      return .noRevision
    }
    // The typo may be in the owner or in the name.
    for query in ["author=\(name.owner)", "search=\(name.name)"] {
      let reply = try? httpGet("\(models)?\(query)&sort=downloads&limit=200", key: token)
      let entries = (try? JSONDecoder().decode([Entry].self, from: reply?.data ?? Data())) ?? []
      let others = entries.prefix(200).compactMap { HubName($0.id) { _ in false }?.repository }
      let near = others.map { (edits: $0.difference(from: name.repository).count, name: $0) }
      if let best = near.min(by: <), (1...4).contains(best.edits) { return .misspelt(best.name) }
    }
    return .missing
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
    case unreachable(String)
    case damaged(file: String)
    case unwritable(cache: String, String)
  }

  let name: HubName
  let reason: Reason

  init(_ name: HubName, _ reason: Reason) { (self.name, self.reason) = (name, reason) }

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
    case .noWeights:
      "\(name) has no config.json with safetensors weights; download a GGUF file manually "
        + "and pass its path"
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
