/// A record of a file, with its place there.
struct Numbered<Value> {
  var file: String
  /// The record's number, counted from 1. A header does not count.
  var number: Int
  var line: Int
  var value: Value

  func replacingValue<Other>(by other: Other) -> Numbered<Other> {
    Numbered<Other>(file: file, number: number, line: line, value: other)
  }
}

extension Result where Failure == DataProblem {
  /// Converts a record. A problem with it gets the record's place in the file.
  func read<Value, Record>(_ convert: (Success) throws(DataProblem.Kind) -> Record)
    -> Result<Record, DataProblem> where Success == Numbered<Value>
  {
    flatMap { record in
      Result<Record, DataProblem.Kind> { () throws(DataProblem.Kind) in try convert(record) }
        .mapError { DataProblem(file: record.file, record: record.number, line: record.line, $0) }
    }
  }
}
