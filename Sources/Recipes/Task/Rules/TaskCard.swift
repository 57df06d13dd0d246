public import ComdBasics
public import ComdFormats
public import ComdSharedRules
import Foundation

/// The file in a student's folder that says what it was trained for, and how far it can be trusted.
public struct TaskCard: Hashable, Codable, Sendable {
  public struct Invalid: Error, CustomStringConvertible {
    public let description: String
  }

  /// What is decoded first, because any other key may differ in a newer format.
  private struct Version: Decodable {
    var formatVersion: Int?

    private enum CodingKeys: String, CodingKey { case formatVersion = "format_version" }
  }

  private struct NewerFormat: Error {}

  public static let fileName = "comd_task.json"
  private static let fileBytesMax = 4 << 20
  private static let promptBytesMax = 256 << 10

  /// The version of the file's format. A card without this key is of version 1.
  private var formatVersion: Int? = 1
  private var prompt: String
  private var choices: [String]?
  private var schema: String?
  private var maxNewTokens: Int
  /// The precision in which the student was validated.
  public var precision: Precision
  /// The teacher against which the student was validated. Not every card names it.
  public var teacher: TeacherIdentity?
  /// Whether the teacher's choices were calibrated; a fallback is asked in the same way.
  public var teacherCalibration: Bool
  public var validation: ConfidenceRecord
  /// The side to which the teacher's images were limited; a fallback's are, too.
  public var teacherResolution: Int?
  /// Where the run has stored the student's features. It is nil unless the student is a classifier
  /// with a frozen encoder.
  public var features: StoredFeatures?
  /// The brightness, color and sharpness of the images that the student was trained and validated
  /// on.
  public var appearance: Appearance?
  /// The stored form of `pixelMapping`. The key is absent for the standard mapping.
  private var ownPixelMapping: PixelMapping?

  /// Whether the student is a classifier with a frozen encoder. One of 3.0 may have a fine-tuned
  /// encoder instead.
  public var isFrozenClassifier: Bool { features != nil }

  /// How the student's images were read. Its teacher's are read in the same way.
  public var pixelMapping: PixelMapping {
    get { ownPixelMapping ?? .standard }
    set { ownPixelMapping = newValue == .standard ? nil : newValue }
  }

  private enum CodingKeys: String, CodingKey {
    case teacher
    case prompt, choices, schema, precision, validation, features, appearance
    case teacherResolution = "teacher_resolution"
    case ownPixelMapping = "pixel_mapping"
    case formatVersion = "format_version"
    case maxNewTokens = "max_new_tokens"
    case teacherCalibration = "teacher_calibration"
  }

  public init(
    _ task: ImageTask, precision: Precision, teacherCalibration: Bool, validation: ConfidenceRecord
  ) {
    prompt = task.prompt
    choices = task.choices?.names
    schema = task.schema
    maxNewTokens = task.maxTokens
    self.precision = precision
    self.teacherCalibration = teacherCalibration
    self.validation = validation
  }

  /// Reads the card and the task in a model's folder; nil if it has none.
  ///
  /// - Throws: `Invalid`, with the file's path.
  public static func read(inModel folder: String) throws(Invalid) -> (
    card: TaskCard, task: ImageTask
  )? {
    let file = URL(filePath: folder + "/" + fileName).resolvingSymlinksInPath()
    guard let found = try? FileManager.default.attributesOfItem(atPath: file.path) else {
      return nil
    }
    do {
      guard found[.type] as? FileAttributeType == .typeRegular,
        found[.size] as? Int ?? 0 <= fileBytesMax
      else { throw Invalid(description: "expected a file of at most \(fileBytesMax) bytes") }
      let data = try Data(contentsOf: file)
      if (try? JSONDecoder().decode(Version.self, from: data))?.formatVersion ?? 1 > 1 {
        throw NewerFormat()
      }
      guard let card = try? JSONDecoder().decode(TaskCard.self, from: data),
        card.formatVersion ?? 1 == 1
      else { throw Invalid(description: "it is unreadable or incomplete") }
      return (card, try card.task())
    } catch is NewerFormat {
      throw Invalid(
        description:
          "\(folder)/\(fileName) was written by a newer version of comd; use that version"
      )
    } catch {
      throw Invalid(description: "\(folder)/\(fileName): \(error); copy it from its run again")
    }
  }

  private func task() throws -> ImageTask {
    let confidences = validation.agreed + validation.disagreed
    let isEffectiveInRange = validation.effective.map { $0 >= 1 && $0 <= Double(validation.count) }
    guard (1...100_000).contains(maxNewTokens),
      (1...16_384).contains(teacherResolution ?? 1),
      validation.count <= 100_000,
      (1...1_000_000).contains(validation.students ?? 1),
      isEffectiveInRange != false,
      confidences.allSatisfy((0...1).contains)
    else { throw Invalid(description: "a number is out of range") }
    guard prompt.utf8.count <= Self.promptBytesMax else {
      throw Invalid(description: "its prompt has more than \(Self.promptBytesMax) bytes")
    }
    let answer = try ImageTask.AnswerType(choices: choices, schema: schema)
    return ImageTask(prompt: prompt, answer: answer, maxTokens: maxNewTokens)
  }
}
