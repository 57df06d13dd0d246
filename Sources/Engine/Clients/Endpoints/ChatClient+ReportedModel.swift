import Foundation

extension ChatClient {
  /// Compares the member `model` of a reply with that of earlier replies.
  ///
  /// It is not compared with the name in the request, which may be an alias or be ignored.
  ///
  /// - Throws: `EndpointFailing` if it has changed, so that the reply is not stored as an answer of
  ///   the earlier model.
  func requireSameModel(in response: HTTPReply) throws {
    guard options.requiresOneModel, response.status == 200,
      let name = reportedModel(in: response.data)
    else { return }
    guard let earlier = options.reportedModel else {
      options.reportedModel = name
      return options.onReportedModel(name)
    }
    if name == earlier { return }
    throw stop(
      "\(address) now answers with the model \(name.debugDescription), but the stored answers are "
        + "from \(earlier.debugDescription). Serve that model again, or start over with another "
        + "--dir or --out. If both names mean the same model, set COMD_ALLOW_MODEL_CHANGE=1")
  }
}

private func reportedModel(in body: Data) -> String? {
  struct Reply: Decodable { var model: String }
  let decoder = JSONDecoder()
  // Some servers write `-Infinity`, and the parser crashes on invalid UTF-8.
  decoder.allowsJSON5 = true
  let text = String(decoding: body, as: UTF8.self)
  guard let reply = try? decoder.decode(Reply.self, from: Data(text.utf8)), !reply.model.isEmpty
  else { return nil }
  return String(reply.model.unicodeScalars.prefix(200))
}
