import ComdMessages
import Foundation

/// Estimates the distribution of a constrained reply from an endpoint's logprobs, in the order of
/// `ReplyForm.allowedTexts`; nil if there are no logprobs or the reply does not match the format.
/// The scores are at the start of the reply, or are the two values of a JSON object.
///
/// An endpoint returns only the top logprobs at each position of the sampled reply. The second
/// score is therefore conditioned on the sampled first score, and a candidate that is not in the
/// top-k has probability 0.
func replyProbabilities(_ tokens: [ChatToken], _ form: ReplyForm, temperature: Double) -> [Double]?
{
  let start = tokens.firstIndex { !$0.token.allSatisfy(\.isWhitespace) }
  guard let start else { return nil }
  func pairs(_ first: [Double], _ second: [Double]) -> [Double] {
    first.flatMap { one in second.map { one * $0 } }
  }
  switch form {
  case .text, .classification, .json, .features, .selfTest: return nil
  case .preference: return weighed(["1", "2"], tokens[start], temperature)
  case .choice(let texts, _): return weighed(texts, tokens[start], temperature)
  case .scores:
    let values = jsonValues(tokens)
    if values.count == 2, let first = score(tokens[values[0]...], temperature),
      let second = score(tokens[values[1]...], temperature)
    {
      return pairs(first.probabilities, second.probabilities)
    }
    guard let first = score(tokens[start...], temperature) else { return nil }
    // Any separator other than a comma, as in `8/10`, is left to the free-text parser.
    let between = first.rest.prefix { !isNumber($0.token) }
    guard between.allSatisfy({ ["", ","].contains(trimmed($0.token)) }),
      let second = score(first.rest.dropFirst(between.count), temperature)
    else { return nil }
    return pairs(first.probabilities, second.probabilities)
  }
}

/// The positions where the numeric values of a JSON object begin, after a colon.
private func jsonValues(_ tokens: [ChatToken]) -> [Int] {
  var last: Character?
  var places: [Int] = []
  for (place, token) in tokens.enumerated() {
    if last == ":", isNumber(token.token) { places.append(place) }
    last = token.token.last { !$0.isWhitespace } ?? last
  }
  return places
}

/// The normalized probabilities of the candidates at one position; nil if none is in the top-k.
private func weighed(
  _ texts: [String], _ token: ChatToken, _ temperature: Double
) -> [Double]? {
  let alternatives = token.alternatives ?? []
  let scaled = texts.map { text -> Double in
    // The same text may have two tokens, with and without a leading space.
    let logprobs = alternatives.filter { trimmed($0.token) == text }.map(\.logprob)
    let sum = logprobs.reduce(0) { $0 + PortableMath.exp($1) }
    return sum > 0 ? PortableMath.log(sum) / max(temperature, 0.01) : -.infinity
  }
  guard let best = scaled.max(), best > -.infinity else { return nil }
  let weights = scaled.map { PortableMath.exp($0 - best) }
  let sum = weights.reduce(0, +)
  return weights.map { $0 / sum }
}

/// The distribution of the score with which these tokens begin, and what follows it.
private func score(
  _ tokens: ArraySlice<ChatToken>, _ temperature: Double
) -> (probabilities: [Double], rest: ArraySlice<ChatToken>)? {
  guard let first = tokens.first, isNumber(first.token),
    var weights = weighed(scoreScale.map(String.init), first, temperature)
  else { return nil }
  var rest = tokens.dropFirst()
  if let next = rest.first?.token.first, next == "." || next.isNumber {
    // `10` may be the tokens `1` and `0`; any other second digit or decimal is not a valid score.
    guard trimmed(first.token) == "1", let second = rest.first, second.token == "0" else {
      return nil
    }
    let ten = (second.alternatives ?? []).filter { $0.token == "0" }.reduce(0) {
      $0 + PortableMath.exp($1.logprob)
    }
    let moved = weights[0] * min(ten, 1)
    weights[0] -= moved
    weights[weights.count - 1] += moved
    rest = rest.dropFirst()
    if let next = rest.first?.token.first, next == "." || next.isNumber { return nil }
  }
  return (weights, rest)
}

private func isNumber(_ token: String) -> Bool {
  let text = trimmed(token)
  return !text.isEmpty && text.allSatisfy { ("0"..."9").contains($0) }
}
