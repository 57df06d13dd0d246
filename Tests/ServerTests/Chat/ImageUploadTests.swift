import Foundation
import Testing

@testable import ComdServer

@Suite("An uploaded image")
struct ImageUploadTests {
  private static let form = "multipart/form-data; boundary=XyZ"
  private static let part = "--XyZ\r\nContent-Disposition: form-data; name=\"image\""
  private static let filePart = part + "; filename=\"a.png\"\r\n\r\n"
  /// It has line breaks, dashes and the start of the boundary, and is not UTF-8.
  private let image: [UInt8] = [0x89] + Array("PNG\r\n\r\n--Xy\r\n".utf8)

  @Test(
    "is the one file of a form, byte for byte",
    arguments: [form, #"Multipart/Form-Data; charset=utf-8; BOUNDARY="XyZ""#])
  func inForm(contentType: String) throws {
    let body = Data(Self.filePart.utf8) + Data(image) + Data("\r\n--XyZ--\r\n".utf8)
    #expect(try uploadedImage(in: body, contentType: contentType) == image)
  }

  @Test("is otherwise the whole body", arguments: [nil, "image/png"])
  func whole(contentType: String?) throws {
    #expect(try uploadedImage(in: Data(image), contentType: contentType) == image)
  }

  @Test(
    "is refused with the reason and an example",
    arguments: [
      ("image/png", "", "no body"),
      ("multipart/form-data", filePart + "a\r\n--XyZ--", "needs a boundary"),
      (form, "--XyZ--\r\n", "empty or truncated"),
      (form, filePart + "half of an image", "empty or truncated"),
      (form, filePart + "a\r\n" + filePart + "b\r\n--XyZ--", "more than one part"),
      (form, filePart + "\r\n--XyZ--", "no file"),
      (form, part + "\r\n\r\nphoto.jpg\r\n--XyZ--", "no file"),
    ])
  func refused(contentType: String, body: String, reason: String) {
    let problem = #expect(throws: ChatProblem.self) {
      try uploadedImage(in: Data(body.utf8), contentType: contentType)
    }
    #expect(problem?.status == 400)
    #expect(problem?.message.contains(reason) == true)
    #expect(problem?.message.contains("curl -F image=@") == true)
  }
}
