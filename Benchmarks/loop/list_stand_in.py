"""A stand-in that also writes and answers lists.

This file is frozen: all recorded results of lists depend on it.

It follows the prompt as a strong teacher would, and gives no hint that one could not give.
Any other prompt gets the reply of `stand_in.py`.

- Asked for questions with their answers, it writes one line for each example. It leaves out the
  sentence about the format of the answer, as the prompt says.
- Asked for the answers to a list of questions, it writes one line for each.

It also counts the tokens of what it reads and writes, with the student's tokenizer.
"""

import collections
import functools
import random
import re

import families
import stand_in

TOKENIZER = "HuggingFaceTB/SmolVLM-256M-Instruct"


@functools.cache
def tokenizer():
    from tokenizers import Tokenizer

    return Tokenizer.from_pretrained(TOKENIZER)


def token_count(text):
    return len(tokenizer().encode(text, add_special_tokens=False).ids)


class ListStandIn(stand_in.StandIn):
    def __init__(self, benchmark):
        super().__init__(benchmark)
        self.usage = collections.Counter()

    def reply(self, prompt, image_bytes, seed):
        text = super().reply(prompt, image_bytes, seed)
        with self.lock:
            self.usage["images"] += image_bytes is not None
            self.usage["input_tokens"] += token_count(prompt)
            self.usage["output_tokens"] += token_count(text)
        return text

    def _role_and_reply(self, prompt, image, seed):
        items = re.findall(r"^\d+\. (.*)", prompt, re.MULTILINE)
        if image is not None and items:
            if '"Answer:"' in prompt:
                return "augmentor", numbered(self._pairs(items, prompt, image, seed))
            if re.search(r"\bthe answer to each\b", prompt):
                answers = [self.benchmark.answer(image, item) or "I cannot tell." for item in items]
                return "teacher", numbered(answers)
        return super()._role_and_reply(prompt, image, seed)

    def _pairs(self, items, prompt, image, seed):
        generator = random.Random(f"{image} {prompt} {seed}")
        written = []
        for item in items:
            example = self.benchmark.question_in(item)
            question = self.benchmark.write_like(example, image, written, generator)
            if question is None:
                yield "N/A"
                continue
            written.append(question)
            bare = question.removesuffix(" " + families.FORMAT_INSTRUCTION)
            yield f"{bare} Answer: {self.benchmark.answer(image, question)}"


def numbered(lines):
    return "\n".join(f"{number}. {line}" for number, line in enumerate(lines, 1))
