import ComdData
import Foundation

let jpegStart = Data([0xff, 0xd8, 0xff, 0xe0, 1, 2, 3, 4, 5])

extension ImageFolder {
  /// The problem with the image of this name; nil if its file exists.
  func problem(with name: String) -> DataProblem.Kind? {
    do throws(DataProblem.Kind) {
      if try inlineImage(name) == nil { _ = try file(name) }
      return nil
    } catch {
      return error
    }
  }
}
