import Dispatch
import Locks

/// Applies a function to all elements on all cores and waits for the results, which are in the
/// order of the elements. Useful if each element takes at least microseconds.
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
