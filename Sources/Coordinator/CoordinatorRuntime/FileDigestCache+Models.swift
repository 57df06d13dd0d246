package import ComdBlobStore
import ComdMessages
import ComdPlatform

extension FileDigestCache {
  /// Hashes a model's files on all cores, and keeps their chunk lists in a run's folder.
  package func manifest(
    of paths: [String], in folder: RunFolder, onFile: @escaping @Sendable () -> Void = {}
  )
    throws -> ModelManifest
  {
    let files = concurrentMap(paths, chunk: 1) { path in
      Result {
        let digest = try self.digest(ofFile: path) {
          try ChunkLists.digest(ofFile: $0, keepingListIn: folder.chunks)
        }
        onFile()
        return ModelManifest.File(
          path: lastPart(of: path), size: self.file(of: digest)?.size ?? 0, sha256: digest)
      }
    }
    return try ModelManifest(files: files.map { try $0.get() })
  }
}
