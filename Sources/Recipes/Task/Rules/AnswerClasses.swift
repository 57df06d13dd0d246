import ComdBasics
import ComdData

/// The classes that a task's answers belong to: a choice, the value of each field, and each tag.
/// A total hides a rare class that the student has not learned, so each is checked by itself.
struct AnswerClasses {
  /// The answer that is taken to be right about an image, and the student's.
  struct Pair: Hashable {
    var expected: String
    var given: String?
  }

  /// The answers about an image on which a person has decided.
  struct LabeledAnswers {
    var teacher: String?
    var student: String?
    var label: String
  }

  /// The recall or the precision of a class, and the number of images that it is measured on.
  private struct Rate {
    var name: String
    var kind: WeakClass.Kind
    var total: Int
  }

  private let task: ImageTask
  private let tagFields: [TagField]
  /// The paths of the answer's parts; the empty path is the whole answer.
  private let fields: [[String]]

  init(_ task: ImageTask) {
    self.task = task
    tagFields = TagField.all(at: task.root)
    fields = task.fields.isEmpty ? [[]] : task.fields
  }

  var tags: [String] { tagFields.flatMap(\.tags) }

  func classes(of answer: String?) -> Set<String> {
    guard let answer else { return [] }
    // A combination of tags is no class: there are too many, and their order means nothing.
    let values = zip(fields, task.fieldValues(of: answer)).filter { field, _ in
      !tagFields.contains { $0.path == field }
    }
    let document = task.value(of: answer)
    return Set(values.map(\.1) + tagFields.flatMap { $0.tags(in: document) })
  }

  /// The choices, enum values and tags that none of these answers has.
  func absent(from answers: [String]) -> [String] {
    let values = fields.flatMap { field in
      let prefix = field.isEmpty ? "" : field.joined(separator: ".") + ": "
      return task.root.member(at: field).literals.map {
        prefix + String(decoding: $0, as: UTF8.self)
      }
    }
    let present = Set(Set(answers).flatMap { classes(of: $0) })
    return ((task.choices?.names ?? []) + values + tags).filter { !present.contains($0) }
  }

  /// The classes whose recall is below two thirds, and the tags whose precision is.
  func weakClasses(_ pairs: [Pair]) -> [WeakClass] {
    var expected: [String: Int] = [:]
    var given: [String: Int] = [:]
    var both: [String: Int] = [:]
    for (pair, images) in occurrences(of: pairs) {
      let wanted = classes(of: pair.expected)
      // An answer that only a reader could compare does not count against the student.
      let mayAgree = pair.given.map {
        task.agree(pair.expected, $0) || task.isUndecided($0, pair.expected)
      }
      let found = mayAgree == true ? wanted : classes(of: pair.given)
      for name in wanted { expected[name, default: 0] += images }
      for name in found { given[name, default: 0] += images }
      for name in wanted.intersection(found) { both[name, default: 0] += images }
    }
    // A choice that is given falsely shows as another one that is missed, but a tag does not.
    let recalls = expected.map { Rate(name: $0.key, kind: .missed, total: $0.value) }
    let precisions = tags.map { Rate(name: $0, kind: .falselyGiven, total: given[$0] ?? 0) }
    let tested = (recalls + precisions).filter { $0.total >= WeakClass.imagesMin }
    let weak = tested.compactMap { rate in
      let correct = both[rate.name] ?? 0
      return WeakClass(rate.name, rate.kind, count: correct, of: rate.total, tests: tested.count)
    }
    return weak.sorted { ($0.name, $0.kind.rawValue) < ($1.name, $1.kind.rawValue) }
  }

  /// The classes about which a person has sided with the student at least `imagesMin` more times
  /// than with the teacher. Disagreeing with the teacher about them is no weakness.
  func cleared(by labeled: [LabeledAnswers]) -> [String] {
    var leads: [String: Int] = [:]
    for answers in labeled where answers.teacher != nil && answers.teacher != answers.student {
      let given = classes(of: answers.student)
      let right = classes(of: answers.label)
      for name in given.symmetricDifference(classes(of: answers.teacher)) {
        leads[name, default: 0] += given.contains(name) == right.contains(name) ? 1 : -1
      }
    }
    return leads.filter { $0.value >= WeakClass.imagesMin }.keys.sorted()
  }
}

/// A class or a tag on which the student is right in fewer than two thirds of the images.
public struct WeakClass: Codable, Equatable, Sendable {
  public enum Kind: String, Codable, Sendable {
    /// Its recall is low.
    case missed
    /// Its precision is low.
    case falselyGiven = "falsely-given"
  }

  static let imagesMin = 3

  public var name: String
  public var kind: Kind
  /// The student is right on `count` of `total` images.
  public var count: Int
  public var total: Int
  /// The upper confidence bound on that rate, at 95 % for all classes together (Bonferroni).
  public var upperBound: Double

  /// Returns nil if the class is not weak. `tests` is the number of rates that are tested together.
  fileprivate init?(_ name: String, _ kind: Kind, count: Int, of total: Int, tests: Int) {
    guard 3 * count < 2 * total else { return nil }
    self.name = name
    self.kind = kind
    self.count = count
    self.total = total
    let tail = 0.05 / Double(tests)
    upperBound = exactInterval(Double(count), of: Double(total), tail: tail).upperBound
  }

  func isSignificant(target: Double) -> Bool { upperBound < target }
}

func occurrences<Element: Hashable>(of elements: [Element]) -> [Element: Int] {
  elements.reduce(into: [:]) { $0[$1, default: 0] += 1 }
}
