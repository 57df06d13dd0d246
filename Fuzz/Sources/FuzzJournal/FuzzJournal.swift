import Journal

/// Any input parses as journal records, or yields an error.
@_cdecl("LLVMFuzzerTestOneInput")
public func fuzzOneInput(_ start: UnsafePointer<UInt8>, _ count: Int) -> CInt {
  var decoder = RecordDecoder()
  _ = try? decoder.records([UInt8](UnsafeBufferPointer(start: start, count: count)))
  return 0
}
