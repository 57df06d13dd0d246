#!/usr/bin/env python3
"""Does another fine-tuning recipe bring the student of scene_words closer to its teacher?

usage: task_recipes.py DATA [--comd FILE] [--work DIR] RECIPE...

A PyTorch prototype, to be run after `tasks.py DATA scene_words:run` with the same --work. Every
recipe starts from that run's student before fine-tuning, whose vision encoder is distilled, and
trains on the teacher's answers for 320 of its training images. It is evaluated against the human
labels of 600 images of the training split that the run did not use.

A RECIPE is one of:
  hard        cross-entropy on the teacher's tokens, with a frozen vision encoder, as comd does
  soft        forward KL divergence to the teacher's top 20 logprobs (Hinton et al., 2015)
  augmented   cross-entropy, on randomly distorted images, with the vision encoder trained too
Each result is appended to tasks.jsonl.
"""

import argparse
import base64
import csv
import json
import pathlib
import random
import re
import subprocess
import sys
import time
import urllib.request

import torch
import transformers
from PIL import Image
from torchvision.transforms import v2

from common import PROMPT, TOP, read_lines, word
from tasks import RESULTS

RECIPES = ("hard", "soft", "augmented")
TRAINING_IMAGES, VALIDATION_IMAGES = 320, 600
EPOCHS, BATCH, LEARNING_RATE, ENCODER_LEARNING_RATE = 2, 8, 2e-5, 5e-6
MAX_NEW_TOKENS = 12
DISTORT = v2.Compose(
    [
        v2.RandomAffine(2, (0.02, 0.04), (0.92, 1), 6, v2.InterpolationMode.BILINEAR, fill=128),
        v2.ColorJitter(0.3, 0.4, 0.4, 0.3),
        v2.RandomApply([v2.GaussianBlur(5, (0.3, 1.5))]),
    ]
)


def ask(url, image):
    """The teacher's greedy answer: `logprobs.content` of a chat completion."""
    data = "data:image/jpeg;base64," + base64.b64encode(image.read_bytes()).decode()
    content = [{"type": "image_url", "image_url": {"url": data}}, {"type": "text", "text": PROMPT}]
    body = {"messages": [{"role": "user", "content": content}], "temperature": 0}
    body |= {"max_tokens": MAX_NEW_TOKENS, "logprobs": True, "top_logprobs": 20}
    request = urllib.request.Request(
        url + "/chat/completions", json.dumps(body).encode(), {"Content-Type": "application/json"}
    )
    with urllib.request.urlopen(request, timeout=600) as reply:
        return json.load(reply)["choices"][0]["logprobs"]["content"]


def teacher_logprobs(comd, teacher, images, file):
    """The answer for each image. `file` keeps them, so that they are computed once."""
    file.touch()
    if missing := images[len(read_lines(file)) :]:
        command = [comd, "serve", teacher, "--port", "0", "--precision", "w8a8"]
        with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as server:
            try:
                urls = (re.search(r"http://\S+/v1", line) for line in server.stderr)
                url = next(filter(None, urls))[0]
                for image in missing:
                    with file.open("a") as out:
                        print(json.dumps(ask(url, image)), file=out)
            finally:
                server.terminate()
    return read_lines(file)


class Student(torch.nn.Module):
    def __init__(self, folder):
        super().__init__()
        whole = transformers.AutoModelForImageTextToText.from_pretrained(
            folder, dtype=torch.float32
        )
        self.encoder, self.projector = whole.model.vision_model, whole.model.connector
        self.decoder, self.head = whole.model.text_model, whole.lm_head
        self.processor = transformers.AutoProcessor.from_pretrained(folder)
        self.tokenizer = self.processor.tokenizer
        self.ids = {self.tokenizer.decode([id]): id for id in range(len(self.tokenizer))}
        self.end = self.ids["<end_of_utterance>"]
        content = [{"type": "image"}, {"type": "text", "text": PROMPT}]
        text = self.processor.apply_chat_template(
            [{"role": "user", "content": content}], add_generation_prompt=True
        )
        blank = Image.new("RGB", (64, 64))
        self.prompt = self.processor(text=text, images=[blank], return_tensors="pt").input_ids[0]
        self.is_image = self.prompt == whole.config.image_token_id

    def encode(self, files, distort=lambda image: image):
        """The vision encoder's output: (images, patches, width)."""
        images = [[distort(Image.open(file).convert("RGB"))] for file in files]
        pixels = self.processor.image_processor(images, return_tensors="pt").pixel_values
        return self.encoder(pixels[:, 0]).last_hidden_state

    @torch.no_grad()
    def encode_all(self, files):
        return torch.cat([self.encode(files[at : at + 8]) for at in range(0, len(files), 8)])

    def embed(self, features):
        """The prompts: (images, tokens, hidden size)."""
        prompts = self.decoder.embed_tokens(self.prompt).repeat(len(features), 1, 1)
        prompts[:, self.is_image] = self.projector(features)
        return prompts

    def loss(self, features, answers, is_soft):
        """The mean over the answers' tokens. The end of an answer is a hard target either way."""
        tokens = [
            torch.tensor([self.ids[step["token"]] for step in answer] + [self.end])
            for answer in answers
        ]
        padded = torch.nn.utils.rnn.pad_sequence(tokens, batch_first=True)[:, :-1]
        inputs = torch.cat([self.embed(features), self.decoder.embed_tokens(padded)], dim=1)
        hidden = self.decoder(inputs_embeds=inputs, use_cache=False).last_hidden_state
        logprobs = self.head(hidden[:, len(self.prompt) - 1 :]).log_softmax(-1)
        targets = torch.zeros_like(logprobs)
        for row, answer in enumerate(answers):
            targets[row, torch.arange(len(tokens[row])), tokens[row]] = 1
            for position, step in enumerate(answer if is_soft else []):
                # Tokens that are part of a character have no text of their own, and are left out.
                top = [one for one in step["top_logprobs"] if one["token"] in self.ids]
                weights = torch.tensor([one["logprob"] for one in top]).softmax(0)
                targets[row, position, [self.ids[one["token"]] for one in top]] = weights
        return -(targets * logprobs).sum() / sum(map(len, tokens))

    @torch.no_grad()
    def answer(self, features):
        """Greedy decoding."""
        inputs, cache, tokens = self.embed(features), None, []
        for _ in range(MAX_NEW_TOKENS):
            output = self.decoder(inputs_embeds=inputs, past_key_values=cache, use_cache=True)
            tokens.append(self.head(output.last_hidden_state[:, -1]).argmax(-1))
            if (torch.stack(tokens) == self.end).any(0).all():
                break
            inputs, cache = self.decoder.embed_tokens(tokens[-1][:, None]), output.past_key_values
        texts = self.tokenizer.batch_decode(torch.stack(tokens, dim=1))
        return [text.partition("<end_of_utterance>")[0] for text in texts]


def fine_tune(student, features_of, answers, recipe):
    """`features_of` maps indices of training images to the vision encoder's output."""
    torch.manual_seed(1)
    batches = [b for _ in range(EPOCHS) for b in torch.randperm(len(answers)).split(BATCH)]
    groups = [
        {"params": part.parameters(), "lr": ENCODER_LEARNING_RATE}
        if part is student.encoder
        else {"params": part.parameters()}
        for part in student.children()
    ]
    optimizer = torch.optim.AdamW(groups, LEARNING_RATE, weight_decay=0, fused=True)
    schedule = transformers.get_cosine_schedule_with_warmup(optimizer, 4, len(batches))
    for step, batch in enumerate(batches, 1):
        loss = student.loss(features_of(batch), [answers[at] for at in batch], recipe == "soft")
        optimizer.zero_grad()
        loss.backward()
        torch.nn.utils.clip_grad_norm_(student.parameters(), 1)
        optimizer.step()
        schedule.step()
        print(f"{recipe}: step {step} of {len(batches)}, loss {loss.item():.3f}", file=sys.stderr)


def split(data, run):
    """The training images, and {validation image: label}."""
    with (run / "review.csv").open(newline="") as file:
        used = {row["image"]: row["split"] for row in csv.DictReader(file)}
    training = sorted(data / "train" / name for name in used if used[name] == "training")
    unused = [
        (data / line["image"], line["answer"])
        for line in read_lines(data / "train.jsonl")
        if pathlib.Path(line["image"]).name not in used
    ]
    generator = random.Random(0)
    return (
        generator.sample(training, TRAINING_IMAGES),
        dict(generator.sample(unused, VALIDATION_IMAGES)),
    )


def trial(recipe, work, training, answers, labels):
    """For each validation image, whether the fine-tuned student reads it correctly."""
    student = Student(work / "run/students/0")
    if recipe == "augmented":
        fine_tune(
            student, lambda at: student.encode([training[i] for i in at], DISTORT), answers, recipe
        )
        features = student.encode_all(list(labels))
    else:
        cache = work / "features.pt"
        if not cache.exists():
            torch.save([student.encode_all(files) for files in (training, list(labels))], cache)
        inputs, features = torch.load(cache)
        fine_tune(student, lambda at: inputs[at], answers, recipe)
    replies = [reply for batch in features.split(16) for reply in student.answer(batch)]
    return [word(a) == word(b) for a, b in zip(replies, labels.values(), strict=True)]


def main():
    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument("data", type=pathlib.Path)
    parser.add_argument("recipes", nargs="+", choices=RECIPES)
    parser.add_argument("--comd", default=str(TOP / ".build/release/comd"))
    parser.add_argument("--work", type=pathlib.Path, default=TOP / ".build/tasks")
    chosen = parser.parse_args()
    work = chosen.work / "scene_words"
    training, labels = split(chosen.data / "scene_words", work / "run")
    teacher = chosen.work / "teacher"
    answers = teacher_logprobs(chosen.comd, teacher, training, work / "logprobs.jsonl")
    for recipe in chosen.recipes:
        start = time.monotonic()
        correct = trial(recipe, work, training, answers, labels)
        result = {"correct": "".join("01"[one] for one in correct)}
        result["seconds"] = round(time.monotonic() - start)
        with RESULTS.open("a") as file:
            print(json.dumps({"task": "scene_words", "measure": recipe} | result), file=file)
        print(f"{recipe}: {sum(correct)} of {len(correct)} correct", flush=True)


if __name__ == "__main__":
    main()
