import ComdBasics
import ComdData
import ComdMessages

/// A form of answer that an instruction can ask for, and that a program can check.
public enum AnswerForm: String, CaseIterable, Codable, Sendable {
  case long
  case sentence
  case oneWord = "one-word"
  case yesOrNo = "yes-or-no"
  case number
  case letter

  /// A reply that repeats a few words without end is not a long answer.
  private static let distinctWordsOfLongAnswer = 18
  private static let oneSentence = SharedRegex(/[^.!?\n]+[.!]?/)
  private static let digits = SharedRegex(/[0-9]+\.?/)
  private static let option = SharedRegex(/(Answer: )?\(?[A-D]([.)].{0,30})?/)

  /// Whether a reply to one of `instructions` has this form. It need not be true.
  public func matches(_ reply: String) -> Bool {
    let reply = trimmed(reply)
    let said = words(of: reply)
    switch self {
    case .long: return Set(said).count >= Self.distinctWordsOfLongAnswer
    case .sentence: return said.count >= 4 && reply.wholeMatch(of: Self.oneSentence) != nil
    case .oneWord: return said.count == 1
    case .yesOrNo: return said == ["yes"] || said == ["no"]
    case .number: return reply.wholeMatch(of: Self.digits) != nil
    case .letter: return reply.wholeMatch(of: Self.option) != nil
    }
  }

  /// The instructions of `FormCheck`. They suit any image, and none is worded like one of `Replay`.
  public var instructions: [String] {
    switch self {
    case .long:
      [
        "Describe this image in detail.",
        "Give an extensive description that leaves nothing out.",
        "Describe the contents in great detail.",
        "I need a full paragraph about what is visible here.",
        "Explain at length what a viewer would notice.",
        "Please provide an in-depth analysis of the contents.",
        "Explain in detail what is happening in this image.",
        "Analyze this image thoroughly, and describe all of its details.",
      ]
    case .sentence:
      [
        "Sum up this image in one sentence.",
        "Describe this image in one sentence.",
        "Write a single sentence about what is visible here.",
        "Write a one-sentence description of the contents.",
        "Give me a one-sentence summary of what you see.",
        "Describe what is in the center with one full sentence.",
        "A sentence is enough: what is going on?",
        "Caption this with just one sentence.",
      ]
    case .oneWord:
      [
        "What is the main color? Answer with a single word.",
        "Which object is the largest? Answer with the word only.",
        "In one word, what does this show?",
        "What lies in the center? One word, please.",
        "Name one visible thing. Use only one word.",
        "Which color is the background? Say a single word and nothing else.",
        "Give a one-word label for the contents.",
        "What is closest to the camera? Limit your answer to one word.",
      ]
    case .yesOrNo:
      [
        "Is there a dog in the image? Answer yes or no.",
        "Yes or no: is anything red visible?",
        "Does this show a building? Say only yes or no.",
        "Can you see the sky? Answer with a plain yes or no.",
        "Are there any plants? A yes or no is all I need.",
        "Answer only yes or no. Is the background dark?",
        "Is a vehicle present? Please answer yes or no.",
        "Is anybody smiling? Limit your answer to yes or no.",
      ]
    case .number:
      [
        "Count the animals. Answer with a number.",
        "How many faces can you see? Use digits only.",
        "Give the number of cars as a numeral.",
        "How many trees are there? Answer with a single number.",
        "What is the number of windows? Say the number and nothing else.",
        "Answer with an integer: how many hats are there?",
        "How many hands are shown? Limit your answer to one number.",
        "Count the red objects, and answer in digits.",
      ]
    case .letter:
      [
        "Which of these is in the image?\nA. a car\nB. a dog\nC. a person\n"
          + "Answer with the option's letter.",
        "Which color covers the most area?\nA. red\nB. green\nC. blue\nD. gray\n"
          + "Give the letter of your choice.",
        "Question: What is the background like?\nChoices:\nA. light\nB. dark\n"
          + "Answer with the letter.",
        "What is this?\nA. a photograph\nB. a drawing\nC. a document\n"
          + "Answer with the option's letter from the given choices directly.",
        "How crowded is it?\nA. empty\nB. a few things\nC. full\nAnswer A, B or C.",
        "Question: Which material is visible?\nChoices:\nA. wood\nB. metal\nC. water\nD. cloth\n"
          + "Answer with the letter.",
        "Where does the light come from?\nA. the sun\nB. a lamp\nSay only the letter.",
        "Which shape is most common?\nOptions:\nA. circles\nB. lines\nC. squares\n"
          + "Answer with the letter of the correct option.",
      ]
    }
  }
}
