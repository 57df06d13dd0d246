import ComdMessages
import ComdSharedSteps
import ComdStore
import ComdTaskRules

/// Finds the numbers of a report that no run writes, and that would trap in arithmetic.
///
/// A report may come from someone else. Its numbers are checked once, when it is read, so that the
/// code that displays them need not. The check uses reflection, so it also covers new fields.
struct NumberCheck {
  /// All integers together stay below this, so no sum of them overflows, even times 100.
  private static let integerSumMax = 1 << 56
  /// Far above a run's FLOPs, and small enough that products stay finite.
  private static let magnitudeMax = 1e30

  private var integerSum = 0

  /// The name of the first property that is or has an invalid number; nil if there is none.
  mutating func firstInvalid(in value: Any, named name: String) -> String? {
    guard isValid(value) else { return name }
    for child in Mirror(reflecting: value).children {
      // The content of an optional has the label `some`, and that of an array has none.
      let label = child.label.flatMap { $0 == "some" ? nil : "`\($0)`" }
      if let invalid = firstInvalid(in: child.value, named: label ?? name) { return invalid }
    }
    return nil
  }

  private mutating func isValid(_ value: Any) -> Bool {
    // A cast would unwrap it, and its content would be counted twice.
    if Mirror(reflecting: value).displayStyle == .optional { return true }
    switch value {
    case let integer as Int:
      guard integer.magnitude <= Self.integerSumMax - integerSum else { return false }
      integerSum += abs(integer)
      return true
    case let number as Double:
      return abs(number) <= Self.magnitudeMax
    case let cost as WorkCost:
      return WorkCost.counts.allSatisfy { WorkCost.countRange.contains(cost[keyPath: $0]) }
    case let evaluation as RunReport.Evaluation:
      return (0...1).contains(evaluation.accuracy)
    case let share as Verdict.Proportion:
      let effective = share.effective ?? 0
      return share.count >= 0 && share.count <= share.total && effective >= 0
        && effective <= Double(share.total)
    default:
      return true
    }
  }
}
