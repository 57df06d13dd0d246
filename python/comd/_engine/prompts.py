"""Applies a model's chat template, and tokenizes the answers that follow a prompt."""

import json
import re
from typing import Any, NamedTuple

from comd._engine.errors import SequenceError, UnsupportedModelError, first_line, notices

# A message as transformers has it, but an image part is `{"type": "image", "image": NAME}`.
Message = dict[str, Any]
ANSWER_MARKER = "COMDANSWER"
ZERO_WIDTH_SPACE = "\u200b"


class Prompt(NamedTuple):
    """A conversation up to the beginning of an answer.

    Attributes:
        text: what the chat template renders, with a placeholder for each image.
        tokens: of that text, before the processor expands the placeholders.
        images: the names of the images, in order.
        opening: equal for prompts that are the same up to their last image.
        answer_lead: the text that the template writes before an answer, such as a space.
    """

    text: str
    tokens: list[int]
    images: list[str]
    opening: str
    answer_lead: str


class ChatFormat:
    """Turns messages into tokens, as one model expects them.

    The loss mask does not use `return_assistant_tokens_mask`, for which most templates lack the
    markers. A training sequence is the prompt of inference, followed by the answer's tokens.
    """

    def __init__(self, processor: Any) -> None:
        self.processor = processor
        self.tokenizer = processor.tokenizer
        added = self.tokenizer.added_tokens_decoder
        special = {index: token.content for index, token in added.items() if token.special}
        self.special_text = re.compile("|".join(map(re.escape, special.values())) or "(?!)")

        question = [text_message("user", "?")]
        try:
            prompt = self.render(question, add_generation_prompt=True)
            answered = self.render([*question, text_message("assistant", ANSWER_MARKER)])
        except SequenceError as error:
            raise UnsupportedModelError(str(error)) from error
        before, marker, after = answered.partition(ANSWER_MARKER)
        if not marker:
            raise UnsupportedModelError("its chat template does not render an answer")
        bos = self.tokenizer.bos_token
        self.adds_special_tokens = not (bos and prompt.startswith(bos))
        # A reasoning model's template may render a finished answer with another beginning.
        self.answer_lead: str = before[len(prompt) :] if before.startswith(prompt) else ""
        # What follows the stop token, such as a newline, is never generated, so it is not trained.
        stop = self.special_text.search(after)
        self.answer_tail: str = after[: stop.start()] if stop else after
        stop_text = stop[0] if stop else self.tokenizer.eos_token
        if stop_text is None:
            raise UnsupportedModelError("it has no token that ends an answer")
        self.stop_token: int = self.tokenizer.convert_tokens_to_ids(stop_text)

    def prompt(self, messages: list[Message]) -> Prompt:
        """The answer continues the last message if that is the assistant's.

        Raises:
            SequenceError: the template rejects the messages.
        """
        prefill = None
        if messages[-1]["role"] == "assistant":
            prefill = "".join(part["text"] for part in messages[-1]["content"])
            messages = messages[:-1]
        text = self.render(list(map(self.escape_message, messages)), add_generation_prompt=True)
        if prefill is not None:
            text += self.answer_lead + self.escape(prefill)
        parts = [(message["role"], part) for message in messages for part in message["content"]]
        positions = [index for index, (_, part) in enumerate(parts) if part["type"] == "image"]
        return Prompt(
            text=text,
            tokens=self.tokenize(text),
            images=[parts[index][1]["image"] for index in positions],
            opening=json.dumps(parts[: max(positions, default=-1) + 1]),
            answer_lead=self.answer_lead if prefill is None else "",
        )

    def continuation(self, prompt: Prompt, text: str) -> list[int]:
        """The tokens with which an answer begins with this text."""
        text = prompt.answer_lead + self.escape(text)
        # On its own, the text might get a leading space that it does not have after the prompt.
        tokens = self.tokenize(prompt.text + text)
        if tokens[: len(prompt.tokens)] == prompt.tokens:
            return tokens[len(prompt.tokens) :]
        return list(self.tokenizer.encode(text, add_special_tokens=False))

    def answer(self, prompt: Prompt, text: str, is_truncated: bool) -> list[int]:
        """The tokens that count toward the loss. A truncated answer has no stop token."""
        if is_truncated:
            return self.continuation(prompt, text)
        return [*self.continuation(prompt, text + self.answer_tail), self.stop_token]

    def tokenize(self, text: str) -> list[int]:
        return list(self.tokenizer.encode(text, add_special_tokens=self.adds_special_tokens))

    def render(self, messages: list[Message], add_generation_prompt: bool = False) -> str:
        template = self.processor.chat_template
        options = {"enable_thinking": False} if "enable_thinking" in template else {}
        try:
            text = self.processor.apply_chat_template(
                messages, add_generation_prompt=add_generation_prompt, tokenize=False, **options
            )
        except Exception as error:
            raise SequenceError(f"the chat template fails: {first_line(error)}") from error
        return str(text)

    def escape_message(self, message: Message) -> Message:
        content = [
            {"type": "text", "text": self.escape(part["text"])}
            if part["type"] == "text"
            else {"type": "image"}
            for part in message["content"]
        ]
        return {"role": message["role"], "content": content}

    def escape(self, text: str) -> str:
        """Keeps a text from ending a turn, or from adding a placeholder for an image."""
        escaped, count = self.special_text.subn(
            lambda token: token[0][0] + ZERO_WIDTH_SPACE + token[0][1:], text
        )
        if count:
            notices.warning("a text spells a special token; a zero-width space keeps it plain text")
        return escaped


def text_message(role: str, text: str) -> Message:
    return {"role": role, "content": [{"type": "text", "text": text}]}
