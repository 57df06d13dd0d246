import ComdBlobStore
import ComdMessages
import ComdStore
import Foundation

// 3.0 kept reviews, a person's latest answers and certificates in files beside its database. The
// files stay where they are, as part of the backup.

extension Database {
  func importReview(from folder: String) throws {
    try withFile(folder + "/review.json") { data in
      let sql = """
        INSERT INTO facts SELECT 'review_state', json_set(json_remove(?1, '$.references'),
          '$.requests', json((
            SELECT json_group_object(key, json_extract(value, '$.request'))
            FROM json_each(?1, '$.references'))),
          -- Without that key, "both are right" also stood for "cannot tell".
          '$.decisions', json((
            SELECT json_group_array(json_insert(value, '$.cannotTell', json(iif(
              json_extract(value, '$.teacherIsRight') AND json_extract(value, '$.studentIsRight'),
              'true', 'false'))))
            FROM json_each(?1, '$.decisions'))))
        """
      _ = try JSONSerialization.jsonObject(with: data)
      try run(sql, [String(decoding: data, as: UTF8.self)])
    }
  }

  func importHumanAnswers(from folder: String) throws {
    struct Answer: Decodable {
      var address: Digest
      var text: String
    }
    struct Recent: Decodable {
      var answers: [Answer]
      var total: UInt32
    }
    try withFile(folder + "/recent-answers.json") { data in
      let recent = try JSONDecoder().decode(Recent.self, from: data)
      for answer in recent.answers {
        try run(
          """
          INSERT OR IGNORE INTO results (address, at, stop, prompt_tokens, text, tokens)
          VALUES (?, ?, 0, 0, ?, x'')
          """, [answer.address, Date.now.milliseconds, answer.text])
      }
      try setFact("human_answers", "\(recent.total)")
    }
  }

  /// The teacher's replies for a certificate become jobs, whose index is the image's content.
  func importCertification(from folder: String, into blobs: BlobFolder) throws {
    try withFile(folder + "/label/history.plist") {
      try setFact("certification", blobs.put([UInt8]($0)).hex)
    }
    var unanswered: Set<UInt64> = []
    try forEachAskedImage(in: folder + "/label/teacher.jsonl") { content, _ in
      unanswered.insert(content)
    }
    try forEachAskedImage(in: folder + "/label/asked.jsonl") { content, address in
      let sql = "SELECT id FROM results WHERE address = ?"
      guard let address, let result = try rows(sql, [address], { try $0.ordinal(0) }).first else {
        return
      }
      unanswered.remove(content)
      try addCertificateJob(about: content, at: address, result: result)
    }
    if unanswered.isEmpty { return }
    let listed = unanswered.sorted()
    for content in listed {
      try addCertificateJob(about: content, at: Digest(words: (content, 0, 0, 0)), result: nil)
    }
    try setValue("unanswered_images", ["listed": listed, "retried": listed])
  }

  /// The request itself was not stored. A job without a result is quarantined.
  private func addCertificateJob(about content: UInt64, at address: Digest, result: Int64?) throws {
    try run(
      """
      INSERT INTO jobs (array, item, role, unit, address, request)
      VALUES ('answers for certificates', ?, 'teacher', 2, ?, x'')
      """, [content >> 1, address])
    let job = lastInsertedRowID
    try run(
      "INSERT INTO job_states (job, state, attempts, result) VALUES (?, ?, 0, ?)",
      [job, result == nil ? 3 : 2, result])
    try run("UPDATE run SET phase_start = ?1 + 1, last_used_job = ?1", [job])
  }

  private func forEachAskedImage(
    in path: String, _ visit: (_ content: UInt64, _ address: Digest?) throws -> Void
  ) throws {
    struct Line: Decodable {
      var digest: String
      var request: Digest?
    }
    try withFile(path) { data in
      // What follows the last line break is the rest of an interrupted write.
      let lines = data.split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false)
      for text in lines.dropLast() where text.count > 1 {
        let line = try JSONDecoder().decode(Line.self, from: Data(text))
        if let content = UInt64(line.digest, radix: 16) { try visit(content, line.request) }
      }
    }
  }

  /// Does nothing if there is no such file.
  private func withFile(_ path: String, _ read: (Data) throws -> Void) throws {
    guard FileManager.default.fileExists(atPath: path) else { return }
    do {
      try read(Data(contentsOf: URL(filePath: path)))
    } catch let error where error is DecodingError || error is CocoaError {
      throw StoreError.io(
        path: path, reason: "it cannot be read, so the run is not upgraded; restore or delete it")
    }
  }
}
