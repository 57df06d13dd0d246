import ClusterFixtures
import ComdBlobStore
import ComdChat
import ComdData
import ComdFormats
import ComdStore
import Foundation
import Logging
import Testing

@testable import ComdCoordinatorRuntime
@testable import ComdMessages
@testable import ComdSettings
@testable import ComdSharedSteps

@Suite("The image-caption pairs for pretraining")
struct CaptionReaderTests {
  /// Five captions; the fourth one's image is missing.
  private static let captions = [
    "a red dog", "the red dog", "one red dog", "another red dog", "a green cat",
  ]

  /// The captions that a reader selects and skips, and its log.
  private func pairs(
    captions: [String] = captions
  ) throws -> (taken: [CaptionPair], skipped: [SkippedRecords.Record], said: [String]) {
    let folder = NSTemporaryDirectory() + "captions-\(UUID().uuidString)"
    defer { try? FileManager.default.removeItem(atPath: folder) }
    try FileManager.default.createDirectory(
      atPath: folder + "/images", withIntermediateDirectories: true)
    var records: [[String: String]] = []
    for (number, caption) in captions.enumerated() {
      records.append(["image": "\(number).png", "caption": caption])
      if number == 3 { continue }
      try Data(Self.image(number)).write(to: URL(filePath: "\(folder)/images/\(number).png"))
    }
    try JSONEncoder().encode(records).write(to: URL(filePath: folder + "/captions.json"))
    var data = DataSettings(instructions: folder + "/none.json", images: folder + "/images")
    data.captions = folder + "/captions.json"
    let settings = RunSettings(
      models: ModelsSettings(
        teacher: ModelSettings(path: "t", chatTemplate: .plain),
        student: ModelSettings(path: "s", chatTemplate: .plain)), data: data)
    let said = SaidLines()
    let recordReader = RecordReader(
      fileDigests: FileDigestCache(
        path: folder + "/fileDigests.tsv", blobs: BlobFolder(reading: folder + "/blobs")),
      folder: ImageFolder(folder + "/images"),
      progress: PreparationProgress())
    let reader = CaptionReader(
      settings: settings, reader: recordReader, log: Logger(label: "test") { _ in said.handler })
    var skipped = SkippedRecords(phase: "pretraining")
    let pairs = try reader.selectCaptions(skipping: &skipped).captions.map(\.pair)
    return (pairs, skipped.records, said.lines)
  }

  /// A one-pixel image, distinct for each number.
  private static func image(_ number: Int) -> [UInt8] {
    Image(width: 1, height: 1, pixels: [UInt8(number), 0, 0]).png()
  }

  private func expected(_ numbers: [Int]) -> [CaptionPair] {
    numbers.map {
      CaptionPair(image: Digest(hashing: Self.image($0)), caption: Self.captions[$0])
    }
  }

  @Test("have an existing image and a noun phrase that occurs in at least three captions")
  func builtin() throws {
    let (taken, skipped, said) = try pairs()
    #expect(taken == expected([0, 1, 2]))
    #expect(skipped.map(\.record) == [4] && skipped[0].reason.contains("3.png"))
    #expect(said.contains { $0.contains("of which 1 occur in at least 3 captions") })
    #expect(said.contains { $0.contains("4 of 5 captions selected") })
  }

  @Test(
    "include all captions, with a warning, if they are not in English",
    arguments: [
      [
        "ein roter Hund", "der rote Hund", "ein Hund im Garten", "ein Hund mit einem Ball",
        "ein Hund",
      ],
      ["собака", "собака на траве", "рыжая собака", "моя собака", "одна собака"],
      ["一只红色的狗", "一只狗", "狗", "狗在跑", "狗在草地上"],
    ])
  func foreign(captions: [String]) throws {
    let (taken, _, said) = try pairs(captions: captions)
    #expect(taken.count == 4)
    #expect(said.contains { $0.contains("not in English") && $0.contains("not filtered") })
  }

  @Test("include all captions, with a warning, if too few share a noun phrase")
  func different() throws {
    let captions = ["ein roter Hund", "zwei blaue Katzen", "nichts als Sand"]
    let (taken, _, said) = try pairs(captions: captions)
    #expect(taken.map(\.caption) == captions)
    #expect(
      said.contains { $0.contains("not filtered") && $0.contains("3 of 3 captions selected") })
  }
}
