import Journal

/// Any bytes are records of a journal, or an error.
@_cdecl("LLVMFuzzerTestOneInput")
public func fuzzOneInput(_ start: UnsafePointer<UInt8>, _ count: Int) -> CInt {
  var decoder = RecordDecoder()
  _ = try? decoder.records([UInt8](UnsafeBufferPointer(start: start, count: count)))
  return 0
}
