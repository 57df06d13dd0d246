public import ArgumentParser
public import Comd

extension OutputFormat: ExpressibleByArgument {}

/// The option `--format` of `comd predict` and `comd label`.
struct FormatOption: ParsableArguments {
  @Option(
    help: """
      The form of --out: JSON Lines, CSV, or a folder for each class, with symbolic links to its \
      images or with copies (default: csv if --out ends in .csv, otherwise jsonl).
      """)
  var format: OutputFormat?
}
