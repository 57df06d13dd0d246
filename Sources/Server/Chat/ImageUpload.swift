import Foundation

/// The image in the body of an upload.
///
/// The body is a form with one file, as `curl -F image=@photo.jpg` sends it, or the file itself.
/// The form's field may have any name, and neither the file's name nor its type is used.
///
/// - Source: RFC 7578 for `multipart/form-data`, and RFC 2046, section 5.1.1, for its delimiters.
/// - Throws: `ChatProblem` if there is no file, if the form has more parts, or if it is malformed.
func uploadedImage(in body: Data, contentType: String?) throws(ChatProblem) -> [UInt8] {
  let usage = "send one image, as `curl -F image=@photo.jpg` does"
  let parameters = (contentType ?? "").split(separator: ";")
    .map { $0.trimmingCharacters(in: .whitespaces) }
  guard parameters.first?.lowercased() == "multipart/form-data" else {
    if body.isEmpty { throw ChatProblem("the request has no body: \(usage)") }
    return [UInt8](body)
  }
  let key = "boundary="
  let boundary = parameters.first { $0.lowercased().hasPrefix(key) }?.dropFirst(key.count)
    .trimmingCharacters(in: ["\""])
  guard let boundary, (1...70).contains(boundary.utf8.count) else {
    throw ChatProblem("Content-Type needs a boundary of 1 to 70 characters: \(usage)")
  }
  // The first delimiter has no line break before it. Searching a whole body for that would take
  // seconds if a client sent nothing but dashes.
  guard let opening = body.prefix(4_096).range(of: Data("--\(boundary)".utf8)),
    let blankLine = body[opening.upperBound...].range(of: Data("\r\n\r\n".utf8)),
    let closing = body[blankLine.upperBound...].range(of: Data("\r\n--\(boundary)".utf8))
  else { throw ChatProblem("the form is empty or truncated: \(usage)") }
  guard body[closing.upperBound...].starts(with: "--".utf8) else {
    throw ChatProblem("the form has more than one part: \(usage)")
  }
  let content = body[blankLine.upperBound..<closing.lowerBound]
  let headers = body[opening.upperBound..<blankLine.lowerBound].prefix(4_096)
  let isFile = String(decoding: headers, as: UTF8.self).lowercased().contains("filename")
  // `curl -F image=photo.jpg`, without the @, sends the name of the file as text.
  if content.isEmpty || !isFile && String(validating: content, as: UTF8.self) != nil {
    throw ChatProblem("the form has no file: \(usage)")
  }
  return [UInt8](content)
}
