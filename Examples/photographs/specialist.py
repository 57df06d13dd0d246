#!/usr/bin/env python3
"""Turns an object detector into a teacher that answers questions about photographs.

usage: specialist.py find PHOTOS OUT    detects the objects in a folder's photographs (*.jpg)
       specialist.py ask PHOTOS OUT     generates captions, instructions and an evaluation set
       specialist.py serve OUT PORT     serves the teacher as an OpenAI-compatible endpoint

OUT/objects.jsonl has one line per photograph: its file name, its SHA-256, and each object's name
and bounding box (left, top, right, bottom, as fractions of the image). To use another detector,
write that file yourself; the other commands need only the standard library.
"""

import base64
import collections
import hashlib
import http.server
import json
import os
import pathlib
import random
import re
import sys

DETECTOR, MIN_CONFIDENCE = "facebook/detr-resnet-50", 0.7
NUMBERS = ["none", "one", "two", "three", "four", "five", "six", "seven", "eight", "nine", "ten"]
PLURALS = {
    "person": "people",
    "sheep": "sheep",
    "skis": "skis",
    "scissors": "scissors",
    "knife": "knives",
    "mouse": "mice",
}
# The fraction of photographs for evaluation, and of the rest that get initial instructions.
EVALUATION_FRACTION, INSTRUCTION_FRACTION = 0.15, 0.25
QUESTIONS_PER_IMAGE = 6
THERE, COUNT, PLACE, LARGEST = "is there", "how many", "where is", "what is"


# MARK: detection


def find(photos, out):
    import torch
    from PIL import Image
    from transformers import DetrForObjectDetection, DetrImageProcessor

    size = {"shortest_edge": 320, "longest_edge": 480}
    processor = DetrImageProcessor.from_pretrained(DETECTOR, size=size)
    model = DetrForObjectDetection.from_pretrained(DETECTOR).eval()
    known = {record["file"] for record in read(out)}
    left = [path for path in sorted(photos.glob("*.jpg")) if path.name not in known]
    with open(out / "objects.jsonl", "a", encoding="utf-8") as lines:
        for number, path in enumerate(left, 1):
            try:
                photo = Image.open(path).convert("RGB")
            except OSError as problem:
                print(f"skipped: {path}: {problem}", file=sys.stderr)
                continue
            with torch.no_grad():
                found = model(**processor(images=[photo], return_tensors="pt"))
            boxes = processor.post_process_object_detection(found, MIN_CONFIDENCE, [(1, 1)])[0]
            objects = [
                [model.config.id2label[label], *(round(edge, 3) for edge in box)]
                for label, box in zip(
                    boxes["labels"].tolist(), boxes["boxes"].tolist(), strict=True
                )
            ]
            digest = hashlib.sha256(path.read_bytes()).hexdigest()
            print(
                json.dumps({"file": path.name, "sha256": digest, "objects": objects}),
                file=lines,
                flush=True,
            )
            print(f"\r{number} of {len(left)} photographs", end="", file=sys.stderr)


def read(out):
    path = out / "objects.jsonl"
    return [json.loads(line) for line in path.read_text().splitlines()] if path.exists() else []


def size(item):
    _, left, top, right, bottom = item
    return (right - left) * (bottom - top)


def plural(name):
    if name in PLURALS:
        return PLURALS[name]
    return name + ("es" if name.endswith(("s", "ch", "sh", "x")) else "s")


def one(name):
    return ("an " if name[0] in "aeiou" else "a ") + name


# MARK: questions and answers


def kind_of(question):
    return " ".join(question.lower().split()[:2])


def answer(question, objects):
    """Returns the answer, or "" if there is none, so that the student is not trained on it."""
    words = question.strip().lower().rstrip("?.")
    names = [item[0] for item in objects]
    if match := re.fullmatch(r"is there an? (.+) in this picture", words):
        return "yes" if match[1] in names else "no"
    if match := re.fullmatch(r"how many (.+) can be seen", words):
        return NUMBERS[min(10, sum(plural(name) == match[1] for name in names))]
    if match := re.fullmatch(r"where is the (.+): left, middle or right", words):
        places = [(left + right) / 2 for name, left, _, right, _ in objects if name == match[1]]
        return (
            ["left", "middle", "right"][int(min(0.99, max(0, places[0])) * 3)]
            if len(places) == 1
            else ""
        )
    if words == "what is the largest thing in this picture":
        return max(objects, key=size)[0] if objects else ""
    return ""


def questions(objects, usual, rng):
    """All possible questions about a photograph, by kind.

    Existence questions are balanced between present and absent objects. Absent ones are sampled
    from `usual`, the objects of all photographs, so that an object's name is a weak cue.
    """
    names = collections.Counter(item[0] for item in objects)
    absent = [name for name in rng.sample(usual, min(len(usual), 100)) if name not in names]
    absent = list(dict.fromkeys(absent))[: max(1, len(names))]
    return {
        THERE: [f"Is there {one(name)} in this picture?" for name in [*names, *absent]],
        COUNT: [f"How many {plural(name)} can be seen?" for name in names],
        PLACE: [
            f"Where is the {name}: left, middle or right?"
            for name, count in names.items()
            if count == 1
        ],
        LARGEST: ["What is the largest thing in this picture?"] if objects else [],
    }


def some(objects, usual, rng, count):
    """Samples `count` questions, each by first sampling a kind."""
    kinds, chosen = [kind for kind in questions(objects, usual, rng).values() if kind], []
    while kinds and len(chosen) < count:
        kind = rng.choice(kinds)
        chosen.append(kind.pop(rng.randrange(len(kind))))
        kinds = [kind for kind in kinds if kind]
    return chosen


def caption(objects):
    names = collections.Counter(item[0] for item in sorted(objects, key=size, reverse=True))
    things = [
        one(name) if count == 1 else f"{NUMBERS[min(10, count)]} {plural(name)}"
        for name, count in names.items()
    ]
    return ", ".join(things) + "." if things else "nothing that has a name."


def guessed(instructions, items):
    """The accuracy of always giving the most frequent answer to a question, or to its kind."""
    counts = collections.defaultdict(collections.Counter)
    for turns in (record["conversations"] for record in instructions):
        for question, reply in zip(turns[::2], turns[1::2], strict=False):
            text = question["value"].removeprefix("<image>\n")
            for key in (text, kind_of(text)):
                counts[key][reply["value"]] += 1
    seen = [counts[item["question"]] or counts[item["category"]] for item in items]
    return sum(
        max(count, key=count.get, default="") == item["answer"]
        for count, item in zip(seen, items, strict=True)
    ) / len(items)


def ask(photos, out):
    records, rng = read(out), random.Random(1)
    rng.shuffle(records)
    usual = [item[0] for record in records for item in record["objects"]]
    count = int(EVALUATION_FRACTION * len(records))
    evaluation, training = records[:count], records[count:]
    link = out / "images"
    link.unlink(missing_ok=True)
    os.symlink(photos.resolve(), link)
    instructions = []
    for record in training[: int(INSTRUCTION_FRACTION * len(training))]:
        # The run ignores these answers, and queries the teacher instead.
        turns = [
            {"from": source, "value": text}
            for question in some(record["objects"], usual, rng, QUESTIONS_PER_IMAGE)
            for source, text in (("human", question), ("gpt", answer(question, record["objects"])))
        ]
        if turns:
            turns[0]["value"] = "<image>\n" + turns[0]["value"]
            instructions.append(
                {"id": record["file"], "image": record["file"], "conversations": turns}
            )
    captions = [
        {"image": record["file"], "caption": caption(record["objects"])} for record in training
    ]
    (out / "instructions.json").write_text(json.dumps(instructions))
    (out / "captions.json").write_text(json.dumps(captions))
    items = []
    with open(out / "evaluation.jsonl", "w", encoding="utf-8") as lines:
        for record in evaluation:
            for number, question in enumerate(
                some(record["objects"], usual, rng, QUESTIONS_PER_IMAGE)
            ):
                item = {
                    "id": f"{record['file']}-{number}",
                    "image": "images/" + record["file"],
                    "question": question,
                    "answer": answer(question, record["objects"]),
                    "category": kind_of(question),
                }
                items.append(item)
                print(json.dumps(item), file=lines)
    print(
        f"{len(instructions)} photographs with instructions, {len(captions)} with captions, "
        f"{len(evaluation)} for evaluation"
    )
    for kind in ["all", THERE, LARGEST, COUNT, PLACE]:
        if own := [item for item in items if kind in ("all", item["category"])]:
            accuracy = guessed(instructions, own)
            print(f"guessing without the photograph, {kind}: {100 * accuracy:.1f} % of {len(own)}")


# MARK: the teacher


class Teacher(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    # Headers and body are sent separately, and Nagle's algorithm would delay the body by 40 ms.
    disable_nagle_algorithm = True
    objects, usual = {}, []

    def log_message(self, *words):
        pass

    def reply(self, value):
        body = json.dumps(value).encode()
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def do_GET(self):
        self.reply({"object": "list", "data": [{"id": "specialist", "object": "model"}]})

    def do_POST(self):
        request = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        text, objects = "", []
        content = request["messages"][-1]["content"]
        for part in content if isinstance(content, list) else [{"type": "text", "text": content}]:
            if part["type"] == "text":
                text += part["text"]
            else:
                photo = base64.b64decode(part["image_url"]["url"].partition(",")[2])
                objects = self.objects.get(hashlib.sha256(photo).hexdigest())
        if objects is None:
            return self.send_error(400, "this photograph is not in objects.jsonl")
        # An augmentor prompt (prompts/augmentor.txt) is an existing question followed by more text.
        question, _, wish = text.strip().partition("\n")
        words = (
            self.another(question, objects, request.get("seed"))
            if wish
            else answer(question, objects)
        )
        message = {"role": "assistant", "content": words}
        self.reply({
            "id": "1", "object": "chat.completion", "created": 0, "model": "specialist",
            "choices": [{"index": 0, "message": message, "finish_reason": "stop"}],
            "usage": {"prompt_tokens": 0, "completion_tokens": 0, "total_tokens": 0},
        })  # fmt: skip

    def another(self, question, objects, seed):
        """A question of the same kind, if this photograph allows one."""
        rng = random.Random(seed)
        kinds = questions(objects, self.usual, rng)
        same = kinds.get(kind_of(question)) or kinds[THERE]
        return rng.choice([new for new in same if new != question] or same)


def serve(out, port):
    for record in read(out):
        Teacher.objects[record["sha256"]] = record["objects"]
        Teacher.usual += [item[0] for item in record["objects"]]
    server = http.server.ThreadingHTTPServer(("127.0.0.1", port), Teacher)
    print(f"listening at http://127.0.0.1:{port}/v1", flush=True)
    server.serve_forever()


def main():
    match sys.argv[1:]:
        case ["find", photos, out]:
            pathlib.Path(out).mkdir(parents=True, exist_ok=True)
            find(pathlib.Path(photos), pathlib.Path(out))
        case ["ask", photos, out]:
            ask(pathlib.Path(photos), pathlib.Path(out))
        case ["serve", out, port] if port.isdecimal():
            serve(pathlib.Path(out), int(port))
        case _:
            sys.exit(__doc__)


main()
