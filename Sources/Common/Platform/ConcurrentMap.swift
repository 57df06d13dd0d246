import Dispatch

/// A blocking, order-preserving parallel map on all cores. Worthwhile if each element takes
/// microseconds or more.
public func concurrentMap<Element: Sendable, Output: Sendable>(
  _ elements: [Element], chunk: Int = 64, _ transform: @Sendable (Element) -> Output
) -> [Output] {
  let starts = Array(stride(from: 0, to: elements.count, by: chunk))
  let results = Mutex([Int: [Output]](minimumCapacity: starts.count))
  DispatchQueue.concurrentPerform(iterations: starts.count) { index in
    let end = min(starts[index] + chunk, elements.count)
    let outputs = elements[starts[index]..<end].map(transform)
    results.withLock { $0[index] = outputs }
  }
  return results.withLock { results in starts.indices.flatMap { results[$0] ?? [] } }
}
