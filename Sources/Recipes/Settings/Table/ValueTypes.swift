import ComdChat
import ComdClients
import ComdData
import ComdFormats
public import ComdMessages
import ComdPlatform
import ComdSharedRules
import ComdTaskRules
import Foundation

// The types that only one or two settings have.

// MARK: - Models

extension ValueType<String> {
  /// A Hub model ID, or the absolute path of a folder or a GGUF file.
  static let model = Self(
    form: .path, allowed: "a model folder, GGUF file or Hub model ID",
    read: { reader in
      let hubName = reader.written.text.flatMap { name in
        HubName(name) { FileManager.default.fileExists(atPath: reader.resolved($0)) }
      }
      return hubName?.description ?? path.read(reader)
    }, write: { .quoted($0) })

  /// Any name of a model. `ModelKeys.key(forName:)` tells which key validates it.
  static let modelName = Self(
    form: .path, allowed: "a model folder, GGUF file, Hub model ID or URL, or a mapping",
    read: { reader in
      guard let name = text.read(reader) else { return nil }
      if EndpointSettings.isEndpoint(name) { return reader.resolved(source: name) }
      if [EndpointSettings.human.url, ClassifierSettings.automatic].contains(name) { return name }
      return ClassifierSettings.Encoder(name, from: reader.origin.folder).description
    }, write: { .quoted($0) })

  static let serverURL = Self(
    form: .text, allowed: serverURLAllowed,
    read: { reader in
      let url = reader.written.text ?? ""
      let isPlain = EndpointSettings.isHTTP(url) && RedactedURL(url).login == nil
      if isPlain || url == EndpointSettings.human.url || KeySource(written: url) != nil {
        return reader.resolved(source: url)
      }
      reader.refuse(allowed: serverURLAllowed, shownAs: RedactedURL(url).description)
      return nil
    }, write: { .quoted($0) })

  private static let serverURLAllowed =
    "the address before /chat/completions, like http://HOST:8000/v1; for one with a password or "
    + "another secret, env:NAME or file:PATH"

  /// A JSON object with sorted keys. It is written as a mapping, or as the text of one in JSON.
  static let jsonObject = Self(
    form: .mapping, allowed: jsonObjectAllowed,
    read: { reader in
      var object: Any? = reader.written.jsonObject
      if let text = reader.written.text {
        object = try? JSONSerialization.jsonObject(with: Data(text.utf8))
      }
      if let object = object as? [String: Any], let text = jsonText(object) { return text }
      reader.refuse(allowed: jsonObjectAllowed, shownAs: "…")
      return nil
    }, write: { .plain($0) })

  private static let jsonObjectAllowed = #"a JSON object, such as {"seed": null}"#

  /// A command line that contains the required placeholders, and possibly others.
  static func command(with required: [String], of names: [String]) -> Self {
    let places = required.map { "{\($0)}" }
    let allowed =
      "a command line with \(places.joined(separator: ", ")). Placeholders need no quotes; "
      + "a quoted string that contains one must be a single word"
    return checkedText(allowed) { text in
      places.allSatisfy(text.contains) && ShellCommand(text, names: names) != nil
    }
  }
}

/// The text of a JSON value with sorted keys, which is part of an endpoint's identity.
package func jsonText(_ object: Any) -> String? {
  guard JSONSerialization.isValidJSONObject(object),
    let data = try? JSONSerialization.data(
      withJSONObject: object, options: [.sortedKeys, .withoutEscapingSlashes])
  else { return nil }
  return String(decoding: data, as: UTF8.self)
}

extension ValueReader {
  /// Makes the path in `file:PATH` absolute, and leaves any other text as it is.
  fileprivate func resolved(source text: String) -> String {
    guard case .file(let path) = KeySource(written: text) else { return text }
    return "file:" + resolved(path)
  }
}

extension ValueType<KeySource> {
  /// An API key that is written into the settings would end up in the run's files.
  static let keySource = Self(
    form: .text, allowed: "env:NAME or file:PATH",
    read: { reader in
      let text = reader.resolved(source: reader.written.text ?? "")
      if let source = KeySource(written: text) { return source }
      let allowed = "env:NAME or file:PATH; do not put the API key itself in the config"
      reader.refuse(allowed: allowed, shownAs: "…")
      return nil
    },
    write: { source in
      switch source {
      case .environment(let name): .quoted("env:" + name)
      case .file(let path): .quoted("file:" + path)
      }
    })
}

extension ValueType<TokenPrice> {
  static let price = Self(
    form: .pair, allowed: priceAllowed,
    read: { reader in
      let amount = ValueType<Double>.number(0...1e9)
      if let text = reader.written.text {
        let parts = text.components(separatedBy: ",")
        let prices = parts.compactMap { Double($0) }.filter((0...1e9).contains)
        if parts.count == 2, prices.count == 2 {
          return TokenPrice(input: prices[0], output: prices[1])
        }
        reader.refuse(allowed: priceAllowed)
        return nil
      }
      let fields = reader.fields(required: ["input", "output"]).compactMapValues(amount.read)
      guard let input = fields["input"], let output = fields["output"] else { return nil }
      return TokenPrice(input: input, output: output)
    },
    write: { .mapping([("input", .plain("\($0.input)")), ("output", .plain("\($0.output)"))]) })

  private static let priceAllowed = "two prices, as 2,8 or {input: 2, output: 8}"
}

extension ValueType<ChatTemplate> {
  static let chatTemplate = scalar(
    .text, "one of: " + ChatTemplate.names.joined(separator: ", "),
    parse: { ChatTemplate.named($0) }, write: { .plain($0.name) })
}

extension ValueType<Device> {
  static let device = scalar(.text, Device.allowed, parse: { Device($0) })
}

extension ValueType<Precision> {
  static func precision(isTrained: Bool) -> Self {
    var type = oneOf(Precision.allCases.filter { $0.isTrainable || !isTrained }) { $0.rawValue }
    if isTrained { type.allowed += "; the last two need a frozen language model, as with LoRA" }
    return type
  }
}

extension ValueType<TaskSettings.Resolution> {
  static let resolution = scalar(
    .integerOrText, "auto, original, or a number of pixels",
    parse: { text in TaskSettings.Resolution(yaml: text).flatMap { $0.isAdjusted ? nil : $0 } })

  static let studentResolution = scalar(
    .integerOrText,
    "auto, original, or a number of pixels, as in 512, 512:padded or 512:trimmed:padded",
    parse: { TaskSettings.Resolution(yaml: $0) })
}

extension TaskSettings.Resolution {
  fileprivate init?(yaml text: String) { self.init(Int(yaml: text)?.description ?? text) }
}

extension ValueType<ClassifierSettings> {
  static let encoders = Self(
    form: .texts, allowed: encodersAllowed,
    read: { reader in
      if reader.written.text == ClassifierSettings.automatic { return ClassifierSettings() }
      let text = ValueType<String>.text
      let names =
        reader.items == nil
        ? text.read(reader).map { [$0] }
        : text.list(count: 1...16, allowed: encodersAllowed).read(reader)
      guard let names else { return nil }
      let encoders = names.map { ClassifierSettings.Encoder($0, from: reader.origin.folder) }
      for encoder in encoders where encoder.hubName == nil { reader.requireFile(encoder.model) }
      return ClassifierSettings(encoders)
    }, write: { classifier in .list(classifier.encoders.map { .quoted($0.description) }) })

  private static let encodersAllowed = "auto, or 1 to 16 encoders, each as MODEL:PIXELS:LAYERS"
}

// MARK: - Tasks

extension ValueType<[String]> {
  /// A list, or a line of CSV.
  static let choices = Self(
    form: .texts, allowed: "a list of strings, or a line of CSV",
    read: { reader in
      guard let line = reader.written.text else {
        return ValueType<String>.text.list(allowed: "a list of strings").read(reader)
      }
      do {
        return try Choices.names(inLine: line)
      } catch {
        reader.note(.conflict("\(error)"))
        return nil
      }
    }, write: { .list($0.map(WrittenValue.quoted)) })
}

extension ValueType<[String: String]> {
  /// A mapping, or one `class=text`. The last equals sign separates the two parts, so that a class
  /// name may contain one.
  static let descriptions = Self(
    form: .mapping, allowed: descriptionsAllowed,
    read: { reader in
      if let fields = reader.fields {
        let texts = fields.filter { !$0.reader.written.isNull }.map {
          ($0.name, ValueType<String>.text.read($0.reader))
        }
        return Dictionary(texts, uniquingKeysWith: { $1 }).compactMapValues { $0 }
      }
      guard let parts = reader.written.text?.wholeMatch(of: /(.+)=\s*([^=\s][^=]*)/) else {
        reader.refuse(allowed: descriptionsAllowed)
        return nil
      }
      return [String(parts.1): String(parts.2)]
    }, write: { texts in .mapping(texts.sorted(by: <).map { ($0.key, .quoted($0.value)) }) },
    combine: { earlier, later in earlier.merging(later) { $1 } })

  private static let descriptionsAllowed =
    "a class with a text, as in 'PET=a plastic bottle', or a mapping of classes to texts"
}

extension ValueType<PixelRange> {
  static let pixelRange = scalar(
    .pair, "two ascending values from 0 to 65535, such as 0-4095", parse: { PixelRange($0) })
}

// MARK: - Method and training

extension ValueType<Int> {
  static let requestLimit = scalar(
    .integerOrText,
    "none, 0, or an integer from \(TaskSettings.maxTeacherRequestsRange.lowerBound) to "
      + "\(TaskSettings.maxTeacherRequestsRange.upperBound)",
    parse: { text in
      if text == "none" { return RunSettings.noRequestLimit }
      // A run may send no requests at all, but a few are too few to train on.
      return Int(yaml: text).flatMap {
        $0 == 0 || TaskSettings.maxTeacherRequestsRange.contains($0) ? $0 : nil
      }
    }, write: { .plain($0 == RunSettings.noRequestLimit ? "none" : "\($0)") })
}

extension ValueType<Double?> {
  /// The threshold of a filter, which is 0 if it needs none; nil disables the filter.
  static func threshold(of filter: AnswerFilter) -> Self {
    if filter.hasThreshold {
      return ValueType<Double>.number(0...1).or("false") { Bool(yaml: $0) == false }
    }
    return scalar(
      .boolean, "true or false", parse: { text in Bool(yaml: text).map { $0 ? 0 : nil } },
      write: { .plain("\($0 != nil)") })
  }
}

extension ValueType<FilterSettings.Command> {
  static let filterCommand = Self(
    form: .text, allowed: "a command line",
    read: { reader in
      ValueType<String>.text.read(reader).map {
        FilterSettings.Command(line: $0, folder: reader.origin.folder)
      }
    }, write: { .quoted($0.line) })
}

extension ValueType<Trainable> {
  static let trainable = oneOf(Trainable.allCases) { parts in
    switch parts {
    case .projector: "projector"
    case .projectorAndLanguage: "projector-and-language"
    case .all: "all"
    case .visionAndProjector: "vision-and-projector"
    }
  }
}

extension ValueType<[AdaptedLayer]> {
  static var layers: Self {
    let names = AdaptedLayer.allCases.map(\.rawValue)
    var layer = ValueType<AdaptedLayer>.oneOf
    layer.read = { reader in
      if let layer = reader.written.text.flatMap(AdaptedLayer.init) { return layer }
      if reader.log.isFull { return nil }
      let given = reader.shortText
      reader.note(
        .unknownWord(given: given, nearest: nearest(to: given, among: names), allowed: names))
      return nil
    }
    return layer.list(
      count: 1...Int.max, allowed: "a list of one or more of: " + names.joined(separator: ", "))
  }
}

extension ValueType<EvaluationSettings> {
  static let benchmark = Self(
    form: .mapping, allowed: ValueReader.mappingAllowed,
    read: { reader in
      let fields = reader.fields(required: ["name", "path"], optional: ["limit", "temperature"])
      let name = fields["name"].flatMap(ValueType<EvaluationFormat>.oneOf.read)
      let path = fields["path"].flatMap(ValueType<String>.path.read)
      let limit = fields["limit"].flatMap(ValueType<Int>.integer(1...1_000_000_000).read)
      let temperature = fields["temperature"].flatMap(ValueType<Double>.number(0...10).read)
      guard let name, let path else { return nil }
      var benchmark = EvaluationSettings(name: name, path: path, limit: limit)
      if let temperature { benchmark.temperature = temperature }
      return benchmark
    },
    write: { benchmark in
      .mapping([
        ("name", .plain(benchmark.name.rawValue)), ("path", .quoted(benchmark.path)),
        ("limit", benchmark.limit.map { .plain("\($0)") }),
        ("temperature", .plain("\(benchmark.temperature)")),
      ])
    })
}

// MARK: - Addresses

extension ValueType<Endpoint> {
  static let zeroMQ = scalar(
    .text, "tcp://HOST:PORT, with a port from 0 (any free port) to 65535",
    parse: { $0.hasPrefix("tcp://") ? Endpoint(authority: $0.dropFirst("tcp://".count)) : nil },
    write: { .quoted("tcp://" + $0.authority) })

  static let hostAndPort = scalar(
    .text, "HOST:PORT, with a port from 0 (any free port) to 65535",
    parse: { Endpoint(authority: $0[...]) }, write: { .quoted($0.authority) })
}

extension Endpoint {
  /// Parses `host:port`, with an IPv6 host in brackets.
  public init?(authority: Substring) {
    guard let colon = authority.lastIndex(of: ":") else { return nil }
    let digits = authority[authority.index(after: colon)...]
    guard digits.allSatisfy({ $0.isASCII && $0.isNumber }), let port = Int(digits),
      (0...65_535).contains(port)
    else { return nil }
    var host = authority[..<colon]
    if host.hasPrefix("["), host.hasSuffix("]") {
      host = host.dropFirst().dropLast()
    } else if host.contains(":") {
      return nil
    }
    guard !host.isEmpty, !host.contains(where: { $0.isWhitespace || "/[]".contains($0) }) else {
      return nil
    }
    self.init(host: String(host), port: port)
  }
}
