"""Answers the benchmark's questions from the five human captions of a photograph.

The answers come from patterns, so some are clumsy. They depend on the photograph, and the answer to
a follow-up depends on the question before it.
"""

import collections
import re
from collections.abc import Iterable, Sequence

FUNCTION_WORDS = set(
    "a an and are as at be by for from her his in into is it its of on or that the their there "  # noqa: SIM905
    "they this to was while with photo main subject shows taken".split()
)
SUBJECT = re.compile(
    r"^(?:\w+ ){0,4}?(m[ae]n|wom[ae]n|boys?|girls?|child|children|kids?|people|person|baby|toddler"
    r"|dogs?|pupp(?:y|ies)|horses?|birds?|players?|couple|crowd|skier|surfer|cyclist|climber)\b"
)
PLACE = re.compile(
    r"\b(?:in|on|at|near|by|through|across|along|down|into) (?:the |an? )?(?:\w+ ){0,2}?"
    r"(beach|snow|pool|ocean|lake|river|water|street|sidewalk|road|park|playground|field|woods"
    r"|forest|mountains?|hill|rocks?|grass|yard|sand|room|floor|bed|building|stage|track|path)\b"
)
ACTION = re.compile(r"\b(?!wearing|building|clothing|during|something)(\w{3,}ing)\b.*")
COLOR = re.compile(r"\b(black|white|brown|red|blue|green|yellow|orange|pink|purple|gr[ae]y)\b")


# The kinds of question that captions can answer, each under a phrase that all of its wordings have.
WORDINGS = {
    "alt text": (
        "Give this picture a line of alt text.",
        "Which alt text would suit this image?",
        "Provide alt text for a screen reader.",
    ),
    "in detail": (
        "Tell me in detail what the picture shows.",
        "Can you explain the scene in detail?",
        "Go through what you see, in detail.",
    ),
    "colors": (
        "Name the main colors of the picture.",
        "What are the dominant colors here?",
        "Do any colors catch the eye?",
    ),
    "where": (
        "Can you tell where this scene is set?",
        "Say where the photographer stood.",
        "So where are we?",
    ),
    "place": (
        "Name the place in the picture.",
        "Can you tell what place we see?",
        "Which place does the background suggest?",
    ),
    "doing": (
        "Tell me what they are doing.",
        "Can you see anyone doing something?",
        "Say what the one in front is busy doing.",
    ),
    "subject": (
        "Name the subject of the picture.",
        "Which subject did the photographer choose?",
        "Can you tell me what the subject is?",
    ),
    "": (
        "What is going on here?",
        "Say what the scene is about.",
        "Which event does the picture capture?",
    ),
}


def kind(question: str) -> str:
    return next(phrase for phrase in WORDINGS if phrase in question.lower())


def rewordings(question: str) -> list[str]:
    """Other questions of the same kind."""
    return [wording for wording in WORDINGS[kind(question)] if wording != question]


def content_words(text: str) -> set[str]:
    return {word for word in re.findall(r"[a-z]+", text.lower()) if word not in FUNCTION_WORDS}


def most_common(matches: Iterable[re.Match[str] | None]) -> re.Match[str] | None:
    """The first of the matches whose first group is the most frequent."""
    found = [match for match in matches if match]
    counts = collections.Counter(match[1] for match in found)
    return max(found, key=lambda match: counts[match[1]], default=None)


def capitalized(text: str) -> str:
    return text[0].upper() + text[1:] + "."


class Photograph:
    def __init__(self, captions: Sequence[str]) -> None:
        texts = [re.sub(r" ([,'])", r"\1", caption).strip(" .").lower() for caption in captions]
        uses = collections.Counter(word for text in texts for word in content_words(text))

        def typicality(text: str) -> float:
            words = content_words(text)
            return sum(uses[word] - 1 for word in words) / (len(words) + 3)

        # The most typical caption comes first.
        self.captions = sorted(texts, key=typicality, reverse=True)
        self.words = set(uses)
        self.subject = most_common(map(SUBJECT.search, self.captions))
        self.place = most_common(map(PLACE.search, self.captions))
        self.action = most_common(map(ACTION.search, self.captions))

    def answer(self, questions: Sequence[str]) -> str:
        """The answer to the last of a conversation's questions."""
        first, last = kind(questions[0]), questions[-1].lower()
        is_about_place = first in ("where", "place")
        if len(questions) == 1:
            return self._opening(first, is_about_place)
        if "one word" in last:
            topic = self.place if is_about_place else self.action
            return capitalized(topic[1] if topic else "unclear")
        if is_about_place:
            return f"The surroundings are mostly {self.place[1] if self.place else 'hidden'}."
        return capitalized(self.captions[1])

    def _opening(self, kind: str, is_about_place: bool) -> str:
        if kind == "alt text":
            return capitalized(self.captions[0])
        if kind == "in detail":
            others = max(self.captions[1:], key=len)
            return f"This photo shows {self.captions[0]}. {capitalized(others)}"
        if kind == "colors":
            colors = collections.Counter(COLOR.findall(" ".join(self.captions))).most_common(2)
            named = " and ".join(color for color, _ in colors)
            return f"The photo has a lot of {named}." if named else "No color stands out."
        if is_about_place:
            return f"It was taken {self.place[0]}." if self.place else "The place is unclear."
        if kind == "doing":
            return capitalized(self.action[0]) if self.action else "The action is unclear."
        if kind == "subject" and self.subject:
            return f"The main subject is {self.subject[0]}."
        return f"In this photo, {self.captions[2]}."

    def score(self, questions: Sequence[str], answer: str) -> int:
        """From 1 to 10. It rewards words of the captions and of the right answer, and not truth."""
        said, right = content_words(answer), content_words(self.answer(questions))
        precision = len(said & (right | self.words)) / max(1, len(said))
        recall = len(said & right) / max(1, len(right))
        return round(1 + 5 * precision + 4 * recall)
