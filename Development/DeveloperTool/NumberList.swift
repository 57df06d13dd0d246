import ArgumentParser
import Foundation

/// Integers separated by commas: `1,2,3`.
struct NumberList: ExpressibleByArgument, Equatable {
  var numbers: [Int32]

  init(_ numbers: [Int32]) { self.numbers = numbers }

  init?(argument: String) {
    let numbers = argument.split(separator: ",", omittingEmptySubsequences: false).map {
      Int32($0.trimmingCharacters(in: .whitespaces))
    }
    guard !numbers.contains(nil) else { return nil }
    self.numbers = numbers.compactMap(\.self)
  }

  var defaultValueDescription: String { numbers.map(\.description).joined(separator: ",") }
}
