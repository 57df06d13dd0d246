public import ComdFormats
public import ComdOpenEndedRules
import ComdShapes

/// The prompts that the models are trained on.
public let worldPromptRoles: [PromptRole] = [.system, .judge, .augmentor, .captions, .tasks]

/// Special tokens, with the lowest ids in this order.
private let specialTokens = ["<pad>", "<unk>", "<s>", "</s>", "<image>"]

/// The special token that represents the image.
let imageTokenName = "<image>"

/// A word-level tokenizer for the words of the world and of the prompts, and the scores.
///
/// - Parameter prompts: the texts of the prompt files.
/// - Throws: `FormatError` only if this function has a bug.
public func worldTokenizer(prompts: [PromptRole: String]) throws(FormatError) -> Tokenizer {
  var known = Set(worldWords)
  for text in prompts.values { known.formUnion(worldTokens(of: text)) }
  known.formUnion((1...10).map(String.init))
  known.subtract(["{", "}", "_"])
  let entries = (specialTokens + known.sorted()).enumerated()
  let vocabulary = entries.map { "\(quoted($0.element)):\($0.offset)" }
  let added = specialTokens.enumerated().map { id, name in
    """
    {"id":\(id),"content":\(quoted(name)),"special":true,"single_word":false,"lstrip":false,\
    "rstrip":false,"normalized":false}
    """
  }
  let json = """
    {"version":"1.0","truncation":null,"padding":null,\
    "added_tokens":[\(added.joined(separator: ","))],"normalizer":null,\
    "pre_tokenizer":{"type":"Whitespace"},"post_processor":null,"decoder":null,\
    "model":{"type":"WordLevel","vocab":{\(vocabulary.joined(separator: ","))},\
    "unk_token":"<unk>"}}
    """
  let config = """
    {"tokenizer_class":"PreTrainedTokenizerFast","bos_token":"<s>","eos_token":"</s>",\
    "unk_token":"<unk>","pad_token":"<pad>","model_max_length":\(contextLength),\
    "clean_up_tokenization_spaces":false}
    """
  return try Tokenizer(
    json: Array(json.utf8), config: Array(config.utf8), name: "the world's tokenizer.json")
}

/// A JSON string; the words need no other escapes.
private func quoted(_ word: String) -> String {
  "\"" + word.replacing("\\", with: "\\\\").replacing("\"", with: "\\\"") + "\""
}
