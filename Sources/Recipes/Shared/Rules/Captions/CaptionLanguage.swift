import ComdData

/// Detects whether captions are in English, the only language that `nounPhrases` supports.
///
/// Counts common English words against words that are common in other languages or written in
/// another script. Keyword lists contain neither and pass as English.
public struct CaptionLanguage: Sendable {
  private var english = 0
  private var other = 0

  public init() {}

  public mutating func add(_ caption: String) {
    for word in words(of: caption) {
      if frequentElsewhere.contains(word) || !isLatin(word) {
        other += 1
      } else if determiners.contains(word) || closedClass.contains(word) {
        english += 1
      }
    }
  }

  public var isEnglish: Bool { other <= english }
}

/// Articles, prepositions and the like of German, Dutch, Swedish, French, Spanish, Portuguese,
/// Italian, Polish, Turkish, Indonesian and Vietnamese. None is frequent in English captions.
private let frequentElsewhere = Set(
  """
  der die das den dem des ein eine einer einem einen und mit auf im ist sind het een op zijn en ett
  och på av som är un une le la les du dans sur avec est et el los las una unos del y il gli di
  della nel um uma em da w z na jest i bir ve ile yang dan dengan ở của
  và một trên với những
  """.split(whereSeparator: \.isWhitespace).map(String.init))
