import Distillation
import Journal
import Tasks

/// Any input parses as journal records, or yields an error.
@_cdecl("LLVMFuzzerTestOneInput")
public func fuzzOneInput(_ start: UnsafePointer<UInt8>, _ count: Int) -> CInt {
  var decoder = RecordDecoder(recipes: [TaskRecipe.self, CompetitiveRecipe.self])
  _ = try? decoder.records([UInt8](UnsafeBufferPointer(start: start, count: count)))
  return 0
}
