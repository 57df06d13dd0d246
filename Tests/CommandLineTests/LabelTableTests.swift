import ComdCoordinatorRuntime
import Foundation
import Logging
import ComdSettings
import ComdTasks
import TestSupport
import Testing

@testable import ComdDatasets
@testable import ComdRecipes

@Suite("A table of labels")
struct LabelTableTests {
  private let folder: TemporaryFolder

  /// Files with the same number have the same content.
  init() throws {
    folder = try TemporaryFolder()
    let files: [String: UInt8] = [
      "photos/1.png": 1, "photos/2.png": 2, "photos/a/3.png": 3, "photos/b/3.png": 4,
      "photos/a/4.5.jpg": 5, "photos/6.png": 6, "photos/6.jpg": 7, "train/1.png": 8,
      "train/2.png": 2, "train/9.png": 9,
    ]
    for (name, content) in files { try folder.write(name, [content]) }
  }

  private func read(_ table: String, at name: String = "labels.csv") throws
    -> [String: TaskSplit.Label]
  {
    let path = try folder.write(name, table)
    let settings = try RunSettings.parse(
      """
      models: { teacher: { path: a }, student: { path: b } }
      data: { images: photos }
      task: { prompt: Which?, choices: [cat, dog], labels: "\(path)" }
      """, file: folder.path("cluster.yaml"))
    let images = folder.path("photos")
    let names = try FileManager.default.subpathsOfDirectory(atPath: images).filter {
      $0.contains(".")
    }
    let labels = TaskLabels(
      try #require(settings.task), settings, images: names.map(FileName.init),
      in: ImageFolder(images, roots: [labelFolder(path)]))
    var log = Logger(label: "labels")
    log.logLevel = .critical
    return try labels.read(reportingIn: RunFolder(path: folder.path("run")), log)
  }

  @Test(
    "is refused if one label could belong to two images",
    arguments: [
      ("train/labels.csv", "1.png"), ("train/labels.csv", "1"), ("labels.csv", "3.png"),
      ("labels.csv", "3"), ("labels.csv", "6"), ("labels.csv", "s3://bucket/3.png"),
    ])
  func ambiguous(table: String, image: String) {
    let error = #expect(throws: PreparationError.self) {
      try read("image,label\n2.png,cat\n\(image),dog\n", at: table)
    }
    #expect(error?.description.contains("\(image) could be") == true)
  }

  @Test("may name an image that has a copy beside it, or omit extensions")
  func unambiguous() throws {
    let labels = try read("id,label\n2.png,cat\n4.5,dog\nb/3,cat\n9,dog\n", at: "train/labels.csv")
    #expect(Set(labels.keys) == ["2.png", "a/4.5.jpg", "b/3.png", folder.path("train/9.png")])
  }

  @Test("from `comd label` has human labels only where it says so, or one was added")
  func sources() throws {
    let written = "image,answer,source\n1.png,cat,teacher\n2.png,cat,student\n6.png,cat,human\n"
    #expect(try read(written).mapValues(\.isHuman) == ["1.png": false, "6.png": true])
    let corrected = "image,answer,source,label\n2.png,cat,student,dog\n"
    #expect(try read(corrected) == ["2.png": .init(text: "dog", isHuman: true)])
  }
}
