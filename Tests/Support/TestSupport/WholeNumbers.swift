/// All signed integers in a value: counts, sizes, steps. Unsigned ones are only ever compared.
public func wholeNumbers(in value: Any) -> [Int] {
  if let number = value as? Int { return [number] }
  if let number = value as? Int64 { return [Int(number)] }
  return Mirror(reflecting: value).children.flatMap { wholeNumbers(in: $0.value) }
}
