"""An OpenAI-compatible server on loopback, which plays every role from human captions."""

import base64
import contextlib
import http.server
import io
import json
import pathlib
import random
import re
import threading
from collections.abc import Iterator
from typing import Any

import numpy as np
import numpy.typing as npt
from captions import Photograph, rewordings
from PIL import Image

TOKENS_PER_IMAGE = 400
JUDGED = re.compile(
    r"\[Question\]\n(.*?)\n\n\[Answer 1\]\n(.*?)\n\[End.*\[Answer 2\]\n(.*?)\n\[End", re.S
)
EXAMPLE = re.compile(r"This example may be about another image[^\n]*\n\n(.*)\n\nWrite one", re.S)


def fingerprint(file: pathlib.Path | io.BytesIO) -> npt.NDArray[np.float32]:
    """It identifies a photograph that comd may have resized."""
    return np.asarray(Image.open(file).convert("L").resize((24, 24)), np.float32).ravel()


def conversation(photograph: Photograph, prompt: str) -> str:
    """Answers the examples of comd's prompt for a conversation, as they are worded."""
    turns = []
    questions: list[str] = []
    for number, line in re.findall(r"^(\d+)\. (.*)", prompt, re.M):
        question = re.sub(r" \[(follow-up|exact)\]", "", line)
        questions = [*questions, question] if "[follow-up]" in line else [question]
        turns.append(
            {"number": int(number), "question": question, "answer": photograph.answer(questions)}
        )
    return json.dumps(turns)


def reply(photograph: Photograph, prompts: list[str], chance: random.Random) -> str:
    if example := EXAMPLE.match(prompts[-1]):
        return chance.choice(rewordings(example[1]))
    if "JSON array" in prompts[-1]:
        return conversation(photograph, prompts[-1])
    if judged := JUDGED.search(prompts[-1]):
        questions = re.findall(r"^user: (.*)", judged[1], re.M) or [judged[1]]
        return " ".join(str(photograph.score(questions, judged[place])) for place in (2, 3))
    return photograph.answer(prompts)


class StandIn:
    def __init__(self, photographs: dict[pathlib.Path, Photograph], log: pathlib.Path) -> None:
        """`log` gets a line of JSON for each request."""
        self.photographs = photographs
        self.files = list(photographs)
        self.fingerprints = np.stack([fingerprint(file) for file in self.files])
        self.log = log
        self.lock = threading.Lock()

    def find(self, url: str) -> pathlib.Path:
        wanted = fingerprint(io.BytesIO(base64.b64decode(url.partition(",")[2])))
        return self.files[int(np.square(self.fingerprints - wanted).sum(axis=1).argmin())]

    def complete(self, request: dict[str, Any]) -> dict[str, Any]:
        images, texts, prompts = [], [], []
        for message in request["messages"]:
            content = message["content"]
            parts: list[Any] = [{"text": content}] if isinstance(content, str) else content
            images += [self.find(part["image_url"]["url"]) for part in parts if "image_url" in part]
            texts.append("\n".join(part["text"] for part in parts if "text" in part).strip())
            if message["role"] == "user":
                prompts.append(texts[-1])
        chance = random.Random(str([request.get("seed"), [image.name for image in images], texts]))
        text = reply(self.photographs[images[0]], prompts, chance) if images else "OK"
        usage = {
            "prompt_tokens": TOKENS_PER_IMAGE * len(images) + len("".join(texts)) // 4,
            "completion_tokens": 1 + len(text) // 4,
        }
        entry = {"images": [image.name for image in images], "texts": texts, "reply": text, **usage}
        with self.lock, self.log.open("a") as log:
            print(json.dumps(entry), file=log)
        choice = {"finish_reason": "stop", "message": {"role": "assistant", "content": text}}
        return {"model": "stand-in", "choices": [choice], "usage": usage}

    @contextlib.contextmanager
    def serving(self, port: int) -> Iterator[str]:
        """Yields its URL."""
        complete = self.complete

        class Handler(http.server.BaseHTTPRequestHandler):
            def do_GET(self) -> None:
                self.send({"data": [{"id": "stand-in"}]})

            def do_POST(self) -> None:
                body = self.rfile.read(int(self.headers["Content-Length"]))
                self.send(complete(json.loads(body)))

            def send(self, document: dict[str, Any]) -> None:
                body = json.dumps(document).encode()
                self.send_response(200)
                self.send_header("Content-Type", "application/json")
                self.send_header("Content-Length", str(len(body)))
                self.end_headers()
                self.wfile.write(body)

            def log_message(self, format: str, *args: Any) -> None:
                pass

        class Server(http.server.ThreadingHTTPServer):
            request_queue_size = 256

        with Server(("127.0.0.1", port), Handler) as server:
            threading.Thread(target=server.serve_forever, daemon=True).start()
            try:
                yield f"http://127.0.0.1:{port}/v1"
            finally:
                server.shutdown()
