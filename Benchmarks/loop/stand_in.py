"""An OpenAI-compatible endpoint that stands in for a strong teacher, judge and augmentor.

This file is frozen: all recorded results depend on it.

It knows only a benchmark's training images, and recognizes them by their pixels. Its role follows
from the prompt, and its replies are plain text: they name no family and no difficulty.

- As the teacher, it gives the true answer.
- As the judge, it scores the true answer 10, and any other 1.
- As the augmentor, it writes one question of the same kind for each question in the prompt.
"""

import base64
import collections
import contextlib
import http.server
import io
import json
import random
import re
import threading

import numpy
from PIL import Image

# The mean difference of two thumbnails, out of 255, up to which they show the same image.
PIXEL_DISTANCE_MAX = 4


def thumbnail(file):
    with Image.open(file) as image:
        return numpy.asarray(image.convert("RGB").resize((24, 24), Image.BOX), float).ravel()


def words(text):
    return re.findall(r"[a-z0-9]+", text.lower())


class StandIn:
    def __init__(self, benchmark):
        self.benchmark = benchmark
        self.requests = collections.Counter()  # by role
        self.lock = threading.Lock()
        paths = [benchmark.images[name] for name in benchmark.training_images]
        self.thumbnails = numpy.stack([thumbnail(path) for path in paths])

    def reply(self, prompt, image_bytes, seed):
        with self.lock:
            role, text = self._role_and_reply(prompt, self._recognize(image_bytes), seed)
            self.requests[role] += 1
        return text

    def _recognize(self, image_bytes):
        if image_bytes is None:
            return None
        distances = numpy.abs(self.thumbnails - thumbnail(io.BytesIO(image_bytes))).mean(axis=1)
        if distances.min() > PIXEL_DISTANCE_MAX:
            return None
        return self.benchmark.training_images[distances.argmin()]

    def _role_and_reply(self, prompt, image, seed):
        if image is None:
            return "other", "I cannot tell."
        if re.search(r"\bwrite\b.*\b(question|instruction)", prompt, re.IGNORECASE):
            return "augmentor", self._write_questions(prompt, image, seed)
        truth = self.benchmark.answer(image, prompt)
        if truth is None:
            return "other", "I cannot tell."
        if answers := re.findall(r"\[Answer \d\]\n(.*?)\n\[End", prompt, re.DOTALL):
            scores = ["10" if words(answer) == words(truth) else "1" for answer in answers]
            return "judge", " ".join(scores)
        return "teacher", truth

    def _write_questions(self, prompt, image, seed):
        generator = random.Random(f"{image} {prompt} {seed}")
        found = map(self.benchmark.question_in, prompt.splitlines())
        examples = [example for example in found if example] or [None]
        written = []
        for example in examples:
            if text := self.benchmark.write_like(example, image, written, generator):
                written.append(text)
        if len(examples) == 1:
            return "".join(written)
        return "\n".join(f"{number}. {text}" for number, text in enumerate(written, 1))


def prompt_and_image(request):
    """The text of a chat request's last message, and the bytes of its first image, or None."""
    content = request["messages"][-1]["content"]
    if isinstance(content, str):
        return content, None
    text = "\n".join(part["text"] for part in content if "text" in part)
    urls = [part["image_url"]["url"] for part in content if "image_url" in part]
    return text, base64.b64decode(urls[0].partition(",")[2]) if urls else None


@contextlib.contextmanager
def serving(stand_in, port=0):
    """Yields the endpoint's URL."""

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            self.send({"data": [{"id": "stand-in"}]})

        def do_POST(self):
            request = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
            text = stand_in.reply(*prompt_and_image(request), request.get("seed"))
            message = {"role": "assistant", "content": text}
            self.send({"choices": [{"message": message, "finish_reason": "stop"}]})

        def send(self, document):
            body = json.dumps(document).encode()
            self.send_response(200)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

        def log_message(self, *_):
            pass

    class Server(http.server.ThreadingHTTPServer):
        request_queue_size = 256

    with Server(("127.0.0.1", port), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}/v1"
        finally:
            server.shutdown()
