/// The wordings of `Replay`. They suit any image, and cover the usual lengths and formats. Long
/// answers have the largest share, because a student loses them first.
package enum ReplayedInstructions {
  package static let general = long + sentences + fewWords + closed + choices + structured

  /// Each follows one of the user's questions.
  package static let formats = [
    "Explain your answer thoroughly.", "Write a long reply with plenty of detail.",
    "Elaborate over several sentences.", "Respond with a detailed paragraph.",
    "Make it long and comprehensive.", "Reply in a grammatical sentence.",
    "Respond with one short sentence.", "Reply with one word.",
    "Respond using a single word or phrase.", "Keep it to three words.", "Be very brief.",
    "Respond with a list.",
  ]

  private static let long = [
    "Write a long, thorough account of the picture.",
    "Describe the scene as fully as you can.",
    "Can you give a detailed description of this photo?",
    "Describe everything in the photo, from the foreground to the background.",
    "Write several sentences on the subject, the setting and the colors.",
    "Describe the picture for someone who cannot see it. Be detailed.",
    "Provide a comprehensive, elaborate description.",
    "What can be seen in the picture? Elaborate.",
    "Write a paragraph describing the scene.",
    "Walk me through the photo, part by part.",
    "Why might someone have taken this picture? Explain your reasoning.",
    "Write a short story inspired by the picture.",
    "Discuss the composition and the lighting of the photo in depth.",
    "Describe the photo in a hundred words.",
  ]

  private static let sentences = [
    "Provide a short caption for the picture.",
    "Describe the scene briefly, in a single sentence.",
    "Using no more than a sentence, tell me about the photo.",
    "What is the setting? Reply in a grammatical sentence.",
    "State the topic of the picture as one sentence.",
    "How is the scene lit? Respond with one short sentence.",
    "Write one sentence that could accompany this photo in a newspaper.",
  ]

  private static let fewWords = [
    "What is the mood of the scene? Reply with one word.",
    "One word only: where was the photo taken?",
    "What is the subject of the photo? Respond using a single word or phrase.",
    "What time of day is it? Just one word.",
    "Choose a single word that fits the picture.",
    "What is in the foreground? Respond with only a noun.",
    "Describe the photo in three words.",
    "Give the picture a title of at most five words.",
    "What kind of scene is it? Be very brief.",
    "What stands out most? Reply in a few words.",
  ]

  private static let closed = [
    "Is it daytime? Reply with yes or no only.",
    "Was the photo taken outdoors? Respond with just yes or no.",
    "Reply yes or no. Is the picture blurry?",
    "Does the picture contain any text? (yes/no)",
    "Is the photo in color?",
    "True or false: the scene is brightly lit.",
    "How many main subjects does the photo have? Just the number.",
    "How many chairs appear in the picture? Reply with a digit.",
    "Number only: how many signs does the scene contain?",
    "Rate the sharpness of the photo from 1 to 10. Respond with the number alone.",
    "Indoors or outdoors? Reply with one of these two words.",
    "Is the scene natural or artificial? Pick one.",
    "Classify the photo as portrait, landscape or close-up. Output only the class.",
  ]

  private static let choices = [
    "What season is it?\nA. winter\nB. spring\nC. summer\nD. autumn\nReply with one letter.",
    "Pick the best category for the photo.\n(A) people (B) nature (C) objects\n"
      + "Respond with just the letter.",
    "From where was the picture taken?\nChoices:\nA. above\nB. below\nC. eye level\n"
      + "Reply with the letter only.",
    "Who would most likely use this picture?\nA) a scientist\nB) a journalist\nC) a shop\n"
      + "Select one letter.",
    "Question: How far away is the subject?\nChoices:\nA. near\nB. far\nRespond with A or B.",
  ]

  private static let structured = [
    "Give three keywords, separated by commas.",
    "List the objects in the picture.",
    "List what the photo contains as bullet points.",
    "Make a numbered list of the colors in the scene.",
    "Output the scene as JSON.",
    "Return a JSON object with the keys \"subject\" and \"setting\".",
  ]
}
