"""Instructions about any photograph, and checks that a reply has the form they ask for.

A language model wrote the instructions. test.csv is only for final figures: tune on
development.csv, which has the same ten forms in other wordings.

The checks judge form, never truth, and ignore case, surrounding white space and a final period;
only JSON has to parse in the case it was written in. They know no grammar, so a fragment of four
words passes as a sentence.
"""

import csv
import json
import re
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import NamedTuple

# The instructions take turns among this many photographs.
PHOTOGRAPHS = 40
NEW_TOKENS = 64

WORD = r"\w+(?:['\u2019-]\w+|(?<=\d)[.,:]\d+)*"
UNITS = "one|two|three|four|five|six|seven|eight|nine"
NUMBER = (
    rf"-?(?:\d+|\d{{1,3}}(?:,\d{{3}})+)(?:\.\d+)?|zero|{UNITS}|ten|eleven|twelve"
    r"|(?:thir|four|fif|six|seven|eigh|nine)teen|hundred|thousand|million"
    rf"|(?:twen|thir|for|fif|six|seven|eigh|nine)ty(?:-(?:{UNITS}))?"
)
BULLET = r"(?:[-*+•]|\d+[.)])\s+"
ABBREVIATION = r"\b(?:mrs?|ms|dr|st|mt|[a-z]\.[a-z])\."
PROSE = r"\b(?:is|are|was|were|has|have|see|shows|contains)\s"


class Check(NamedTuple):
    form: str
    argument: str  # few-words: "4"; letter: "ABC"; choice: "day|night"; otherwise empty
    instruction: str


def read(part: str) -> list[Check]:
    """The instructions of "test" or "development"."""
    if part not in ("test", "development"):
        raise ValueError(f'the part is "test" or "development", not {part!r}')
    with Path(__file__).with_name(f"{part}.csv").open(encoding="utf-8", newline="") as file:
        return [Check(**row) for row in csv.DictReader(file)]


def obeyed(
    part: str, images: Sequence[str], ask: Callable[[list[tuple[str, str]]], list[str]]
) -> dict[str, int]:
    """How many instructions of each form a model obeys, and how many in `all`.

    Args:
        ask: returns the model's replies to pairs of an image and an instruction.
    """
    checks, shown = read(part), images[:PHOTOGRAPHS]
    asked = [(shown[index % len(shown)], check.instruction) for index, check in enumerate(checks)]
    counts = dict.fromkeys((check.form for check in checks), 0)
    for check, reply in zip(checks, ask(asked), strict=True):
        counts[check.form] += obeys(check, reply)
    return counts | {"all": sum(counts.values())}


def obeys(check: Check, reply: str) -> bool:
    """Whether the reply has the form that the instruction asks for."""
    reply = reply.strip().removesuffix(".").rstrip()
    text = reply.lower()
    words = re.findall(WORD, text)
    match check.form:
        case "one-word":
            return len(words) == 1
        case "few-words":
            return 1 <= len(words) <= int(check.argument)
        case "one-sentence":
            return len(words) >= 4 and _is_sentence(text)
        case "long":
            return len(words) >= 30 and len(set(words)) / len(words) >= 0.4
        case "yes-no":
            return text in ("yes", "no")
        case "number":
            return re.fullmatch(NUMBER, text) is not None
        case "letter":
            return _is_letter(text, check.argument.lower())
        case "choice":
            return text in check.argument.lower().split("|")
        case "list":
            return _is_list(text)
        case "json":
            return _is_json(reply)
    raise ValueError(f"unknown form {check.form!r}")


def _is_sentence(text: str) -> bool:
    several = re.search(r"\n|[.!?][\"')]*\s", re.sub(ABBREVIATION, "", text))
    cut_off = re.search(r"(?:[,;:]|\b(?:a|an|the|and|or|but))$", text)
    return not (several or cut_off or _is_list(text) or _is_json(text))


def _is_letter(text: str, letters: str) -> bool:
    """One letter; text may follow its punctuation, but no second option."""
    found = re.fullmatch(rf"(?:answer:\s*)?[(\[]?[{letters}](?:(?:[.):\]]+| [-=])( .+)?)?", text)
    return found is not None and not re.search(
        rf"[ (\[][{letters}](?:[.):\]]| [-=])", found[1] or ""
    )


def _is_list(text: str) -> bool:
    """Three different items, of up to six words on marked lines or three between commas."""
    text = re.sub(r"\A[^\n,]*:\s+", "", text) if not re.match(BULLET, text) else text  # a lead-in
    lines = [line.strip() for line in text.splitlines() if re.search(r"[^\W\d]", line)]
    if all(re.match(BULLET, line) for line in lines):
        items, limit = [re.sub(BULLET, "", line, count=1) for line in lines], 6
    elif len(lines) == 1 and not re.search(PROSE, text):
        items, limit = re.split(r",\s*(?:and |or )?", lines[0].removesuffix(",")), 3
    else:
        return False
    worded = {tuple(re.findall(WORD, item)) for item in items}
    return len(worded) >= 3 and all(1 <= len(item) <= limit for item in worded)


def _is_json(reply: str) -> bool:
    fenced = re.fullmatch(r"```(?:json)?(.*)```", reply, re.DOTALL | re.IGNORECASE)
    try:
        return isinstance(json.loads(fenced[1] if fenced else reply), dict | list)
    except ValueError:
        return False
