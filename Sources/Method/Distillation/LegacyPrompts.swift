import Domain

/// The default prompts of 1.0, for the runs that it began. They must never change.
func legacyPrompt(_ role: PromptRole) -> String {
  switch role {
  case .system:
    """
    A person shows a picture to an assistant and talks with it. The assistant looks at the picture \
    closely, says what can be seen or concluded from it, and answers helpfully and precisely.
    """
  case .judge:
    """
    Two assistants were asked the question below about a picture, and you are the referee. Compare \
    their answers with what the picture shows. Weigh how useful each is, how relevant to the \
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

    Two assistants were asked the above about this picture. Compare their answers with what the \
    picture shows: which is the more accurate, relevant and helpful one?

    Answer 1: {answer_1}

    Answer 2: {answer_2}

    Which answer is better? Reply with its number alone, 1 or 2.
    """
  case .augmentor:
    """
    Below is a question that was asked about this picture or another one. Write one new question \
    or instruction about this picture. It has to be of the same kind ({task}), at least as \
    difficult, and about something else than the given one. It must be possible to answer it from \
    the picture. Reply with the new question or instruction alone, on one line, without an answer. \
    If the given one has choices, put new choices below the new one in the same way.
    {image}
    Given question: {question}

    Do not answer it, but write the new one.
    """
  case .bootstrap:
    """
    Write one question or instruction about this picture, of this kind: {task}. It must be \
    possible to answer it from the picture. Reply with the question or instruction alone, on one \
    line, without an answer.
    """
  case .captions:
    """
    Describe this picture in one sentence.
    What does the picture show?
    Say briefly what can be seen here.
    Give this picture a short caption.
    Sum up the picture in a few words.
    What is in this picture?
    Write down what you see, in short.
    Put the content of this picture into one sentence.
    """
  case .tasks:
    """
    conversation: a short question about what can be seen, such as things, their number, place, \
    colour or actions
    detail: a request to describe the picture, or a part of it, in detail
    complex: a question that can be answered only by reasoning in several steps from what is seen
    """
  }
}
