import ComdMessages
public import ComdSharedRules

/// A role's default prompt, which the user can override.
public func defaultPrompt(_ role: PromptRole, preset: MethodPreset = .standard) -> String {
  preset == .smallTeacher ? smallTeacherPrompt(role) : standardPrompt(role)
}

/// For a capable teacher. As in section 3.3.3 of the paper, a new instruction has the task type and
/// the difficulty of its source, and other content. The three task types are LLaVA's.
private func standardPrompt(_ role: PromptRole) -> String {
  switch role {
  case .system:
    """
    You are a helpful vision-language assistant. Answer the user accurately, based on the image.
    """
  case .judge:
    """
    Two assistants were asked the question below about an image, and you are the judge. Compare \
    their answers with what the image shows. Weigh how useful each is, how relevant to the \
    question, how accurate, and its level of detail. Longer is not better, and which answer comes \
    first means nothing.
    Give each answer one overall score from \(scoreScale.lowerBound) (worst) to \
    \(scoreScale.upperBound) (best). The first line of your reply \
    holds only two numbers with one space between them: the score of answer 1, then the score of \
    answer 2. From the second line on, explain your scores.
    {image}
    [Question]
    {question}

    [Answer 1]
    {answer_1}
    [End of answer 1]

    [Answer 2]
    {answer_2}
    [End of answer 2]
    """
  case .preference:
    """
    {question}

    Two assistants were asked the above about this image. Compare their answers with what the \
    image shows: which is the more accurate, relevant and helpful one?

    Answer 1: {answer_1}

    Answer 2: {answer_2}

    Which answer is better? Reply with its number alone, 1 or 2.
    """
  case .augmentor:
    """
    This example may be about another image. Its task type is: {task}.

    {question}

    Write one question or instruction about this image that tests the same skill as the example, \
    is as difficult, and differs in content. It must be answerable from the image. Keep the \
    example's language, and any sentence about the format of the answer. If the example has \
    lettered choices, so must yours. Reply with the new instruction only.
    """
  case .augmentorList:
    """
    These examples may be about other images:

    {questions}

    For each example, write one question or instruction about this image that tests the same \
    skill and is as difficult. Each must be answerable from the image, and differ in content from \
    the others. Do not favor questions whose answer is yes. Keep the example's language, and any \
    sentence about the format of the answer. Reply with a numbered list in the same order, with \
    one line for each, and without answers. Write N/A where the image does not suit an example.
    """
  case .pairList:
    """
    These examples may be about other images:

    {questions}

    For each example, write one question about this image that tests the same skill and is as \
    difficult, and answer it. Each must be answerable from the image, and differ in content from \
    the others. Of the yes-or-no questions, about half must have the answer no. Keep the example's \
    language. Follow any sentence about the format of the answer, but do not repeat it. Reply with \
    a numbered list in the same order, with one line for each: the question, then "Answer:" and \
    the answer. If an answer needs more than one sentence, put \(longAnswerMark) in its place. \
    Write N/A where the image does not suit an example.
    """
  case .conversation:
    """
    These examples show what users ask about images:

    {questions}

    For each example, write one question or instruction of the same kind about this image, and \
    answer it. Keep the example's wording if it suits the image, and otherwise keep its language \
    and any sentence about the format of the answer. Each must be answerable from the image, and \
    differ in content from the others. Of the yes-or-no questions, about half must have the answer \
    no. Copy an example marked \(RequestedTurn.verbatimMark) word for word. An example marked \
    \(RequestedTurn.followUpMark) continues the conversation of the item before it: its question \
    must refer to that item's question or answer. Every other item must be understandable alone. \
    Give each answer as you would in a chat, at the length that its question calls for.

    Reply with a JSON array only, with one object for each example, in the same order and without \
    the marks: [{"number": 1, "question": "…", "answer": "…"}]. Leave out an example if the image \
    suits no question of its kind.
    """
  case .answerList:
    """
    {questions}

    Write the answer to each of these questions about the image, as you would if it were asked \
    alone. Reply with a numbered list in the same order, with one line for each answer, and \
    without the questions. If an answer needs more than one sentence, put \(longAnswerMark) in its \
    place.
    """
  case .bootstrap:
    """
    Write one question or instruction that a user might have about this image: {task}. It must be \
    answerable from the image, and not without it. Reply with that one line only.
    """
  case .captions:
    """
    Describe this image in one sentence.
    What does the image show?
    Say briefly what can be seen here.
    Give this image a short caption.
    Sum up the image in a few words.
    What is in this image?
    Write down what you see, in short.
    Put the content of this image into one sentence.
    """
  case .tasks:
    """
    conversation: a question with a definite answer, for example on the kind, number, color, \
    position or text of objects
    detail: a request to describe the scene, or a part of it
    complex: a question that takes several steps of reasoning
    """
  }
}

/// Small models are sensitive to the wording: they answer or copy a question that stands near the
/// end of the prompt. These texts are tuned for SmolVLM-500M.
private func smallTeacherPrompt(_ role: PromptRole) -> String {
  switch role {
  case .augmentor:
    """
    A quiz already has the question "{question}" It needs another one of this kind ({task}), at \
    least as difficult. If it has choices, so must the new one.
    {image}
    Write one question about a different part of this image. Begin it with a different question \
    word, such as "Which", "Where" or "How". Reply with the question only.
    """
  case .bootstrap:
    """
    Write one question about this image: {task}. Reply with the question only.
    """
  case .tasks:
    """
    conversation: a question about the appearance of the main subject
    detail: a question about the details of the scene and its setting
    complex: a question about what is happening, which needs reasoning but can be answered by \
    looking closely
    """
  case .system, .judge, .preference, .augmentorList, .pairList, .conversation, .answerList,
    .captions:
    standardPrompt(role)
  }
}
