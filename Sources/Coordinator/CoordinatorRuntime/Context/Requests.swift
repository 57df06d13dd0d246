import ComdBlobStore
package import ComdCoordinatorCore
package import ComdMessages

/// Requests of one `JobArray`. Each is built only when it is about to be sent.
package struct Requests {
  package let array: JobArray
  /// The positions of the items that are still in the list, in order.
  private(set) var positions: [Int]
  private let index: (_ position: Int) -> Int
  private let record: (_ position: Int) -> String?
  private let request: (_ position: Int) throws -> GenerationRequest

  /// One request for each item.
  ///
  /// - Parameters:
  ///   - index: the item's index in the array. It has to be unique, and the same in every start.
  ///   - record: the name by which the user knows the item, for error messages.
  package init<Items: RandomAccessCollection>(
    _ array: JobArray, for items: Items, index: @escaping (Items.Element) -> Int,
    record: @escaping (Items.Element) -> String? = { _ in nil },
    request: @escaping (Items.Element) throws -> GenerationRequest
  ) where Items.Index == Int {
    self.array = array
    positions = Array(items.indices)
    self.index = { index(items[$0]) }
    self.record = { record(items[$0]) }
    self.request = { try request(items[$0]) }
  }

  /// Requests with the indices from 0 to `count - 1`.
  package init(
    _ array: JobArray, count: Int, record: @escaping (Int) -> String? = { _ in nil },
    request: @escaping (Int) throws -> GenerationRequest
  ) {
    self.init(array, for: 0..<count, index: { $0 }, record: record, request: request)
  }

  package var count: Int { positions.count }

  var isEmpty: Bool { positions.isEmpty }

  /// The requests whose indices pass a test.
  func filter(_ isIncluded: (_ index: Int) -> Bool) -> Requests {
    var list = self
    list.positions = positions.filter { isIncluded(index($0)) }
    return list
  }

  /// About `count` evenly spaced positions, or all if there are fewer.
  func evenSample(_ count: Int) -> [Int] {
    stride(from: 0, to: positions.count, by: max(1, positions.count / count)).map { positions[$0] }
  }

  func labeledRequest(at position: Int) throws -> LabeledRequest {
    LabeledRequest(array[index(position)], try request(position))
  }

  fileprivate func record(of label: JobLabel) -> String? {
    // Arrays about instructions share their indices, so one of them can name another's jobs.
    let sharesIndices = array.unit == .instruction && label.array.unit == .instruction
    guard label.array == array || sharesIndices else { return nil }
    return positions.first { index($0) == label.index }.flatMap(record)
  }
}

extension LabeledRequest {
  package init(_ label: JobLabel, _ request: GenerationRequest) {
    self.init(label, request, address: Digest(of: request))
  }
}

extension PhaseSummary {
  /// This summary with the records that the quarantined jobs are about.
  func naming(_ lists: [Requests]) -> PhaseSummary {
    var named = self
    for (place, job) in firstQuarantined.enumerated() {
      named.firstQuarantined[place].record =
        lists.lazy.compactMap { $0.record(of: job.label) }.first
    }
    return named
  }
}
