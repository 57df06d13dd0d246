#!/usr/bin/env python3
"""Evaluates losses that comd does not implement, in PyTorch. Appends results to losses.jsonl.

usage: losses.py TRIAL [--losses NAME...] [--epochs N]      (needs torch, transformers and pillow)

TRIAL is the folder of a Shapes trial from run.py. Its student after projector pretraining is
fine-tuned on the initial instructions as in comd, with each loss for the same number of steps:

  text        cross-entropy on the teacher's answers (comd's loss)
  soft-1      text, plus KL(teacher ‖ student) on those answers (Hinton et al. 2015)
  soft-4      the same at temperature 4
  on-policy   text, plus KL(teacher ‖ student) on the student's answers (Agarwal et al. 2023)
  preference  text, plus DPO that prefers the teacher's answer (Rafailov et al. 2023)

The student's answers are resampled before each epoch except the first, and are used only where they
differ from the teacher's. The teacher's probabilities are computed once per answer.
"""

import argparse
import collections
import dataclasses
import json
import math
import pathlib
import random
import sqlite3
import time

import torch
import transformers
from PIL import Image
from torch.nn import functional
from torch.nn.utils.rnn import pad_sequence

import report

LINES = report.HERE / "losses.jsonl"
LOSSES = ["text", "soft-1", "soft-4", "on-policy", "preference"]
DPO_BETA = 0.1
FIRST_ANSWERS = """
    SELECT record, instructions.text, results.text FROM instructions
    JOIN jobs ON array = 'teacher answers' AND item = instructions.id JOIN results USING (address)
    WHERE record IS NOT NULL ORDER BY instructions.id"""


@dataclasses.dataclass(frozen=True)
class Answer:
    image: pathlib.Path
    prompt: tuple  # tokens, with the end token
    tokens: tuple  # likewise


def batches(items, size):
    return [items[start : start + size] for start in range(0, len(items), size)]


def concatenated(lists):
    return [item for items in lists for item in items]


def by_image(answers):
    groups = collections.defaultdict(list)
    for answer in answers:
        groups[answer.image].append(answer)
    return list(groups.values())


class Model:
    """A LLaVA model with the chat template `plain`, and a frozen tower with cached features."""

    def __init__(self, folder):
        self.llava = transformers.LlavaForConditionalGeneration.from_pretrained(
            folder, dtype=torch.float32
        )
        self.llava.model.vision_tower.requires_grad_(False)
        self.processor = transformers.AutoImageProcessor.from_pretrained(folder)
        self.features = {}

    def images(self, paths):
        """Returns the projected features: (images, patches, hidden size)."""
        if new := [path for path in dict.fromkeys(paths) if path not in self.features]:
            pixels = self.processor(
                [Image.open(path) for path in new], return_tensors="pt"
            ).pixel_values
            layers = self.llava.model.vision_tower(pixels, output_hidden_states=True).hidden_states
            self.features.update(
                zip(new, layers[self.llava.config.vision_feature_layer][:, 1:], strict=True)
            )
        return self.llava.model.multi_modal_projector(
            torch.stack([self.features[path] for path in paths])
        )

    def embedded(self, paths, tokens):
        return torch.cat([self.images(paths), self.llava.get_input_embeddings()(tokens)], 1)

    def logits(self, answers):
        """Maps each answer to its logits: (tokens, vocabulary).

        Answers about the same image are packed into one sequence, in which each attends only to the
        image and to itself.
        """
        groups, patches = by_image(answers), self.llava.config.image_seq_length
        rows, places = [], []
        for number, group in enumerate(groups):
            row = [(0, position, 0) for position in range(patches)]
            for branch, answer in enumerate(group, 1):
                read = answer.prompt + answer.tokens[:-1]
                row += [(token, position, branch) for position, token in enumerate(read, patches)]
                places += [
                    (number, place) for place in range(len(row) - len(answer.tokens), len(row))
                ]
            rows.append(torch.tensor(row))
        tokens, positions, branches = pad_sequence(rows, batch_first=True).unbind(2)
        sees = ((branches[:, :, None] == branches[:, None]) | (branches[:, None] == 0)).tril()
        states = self.llava.model.language_model(
            inputs_embeds=self.embedded([group[0].image for group in groups], tokens[:, patches:]),
            position_ids=positions,
            attention_mask=sees[:, None],
            use_cache=False,
        ).last_hidden_state
        ordered = [answer for group in groups for answer in group]
        logits = self.llava.lm_head(states[torch.tensor(places).unbind(1)])
        return dict(
            zip(ordered, logits.split([len(answer.tokens) for answer in ordered]), strict=True)
        )

    @torch.no_grad()
    def all_logits(self, answers):
        found = {}
        for groups in batches(by_image(answers), 32):
            found |= self.logits(concatenated(groups))
        return found

    @torch.no_grad()
    def differing(self, answers):
        """Samples an answer up to the length of each teacher answer; keeps those that differ."""
        alike, own = collections.defaultdict(list), {}
        for answer in answers:
            alike[len(answer.prompt), math.ceil(math.log2(len(answer.tokens)))].append(answer)
        for group in alike.values():
            prompts = torch.tensor([answer.prompt for answer in group])
            written = self.llava.generate(
                inputs_embeds=self.embedded([answer.image for answer in group], prompts),
                max_new_tokens=max(len(answer.tokens) for answer in group),
                do_sample=True,
                top_k=0,
            )
            for answer, tokens in zip(group, written.tolist(), strict=True):
                end = answer.tokens[-1]
                tokens = tuple(tokens[: min(([*tokens, end]).index(end) + 1, len(answer.tokens))])
                if tokens != answer.tokens:
                    own[answer] = dataclasses.replace(answer, tokens=tokens)
        return own


def cross_entropy(logits, answers):
    """Summed over the tokens."""
    tokens = torch.tensor([token for answer in answers for token in answer.tokens])
    return functional.cross_entropy(
        torch.cat([logits[answer] for answer in answers]), tokens, reduction="sum"
    )


def divergence(teacher, student, answers, temperature):
    """KL summed over tokens, scaled so that the gradient is independent of the temperature."""
    p, q = (
        torch.cat([logits[answer] for answer in answers]) / temperature
        for logits in (teacher, student)
    )
    return temperature**2 * functional.kl_div(q.log_softmax(1), p.softmax(1), reduction="sum")


def batch_loss(name, student, answers, own, fixed):
    """`fixed` holds the teacher's logits or, for DPO, the student's at the start of the epoch."""
    pairs = [(answer, own[answer]) for answer in answers if answer in own]
    wrong = [worse for _, worse in pairs]
    logits = student.logits(answers + wrong)
    loss = cross_entropy(logits, answers)
    if name.startswith("soft"):
        loss = (loss + divergence(fixed, logits, answers, int(name.removeprefix("soft-")))) / 2
    elif name == "on-policy" and wrong:
        loss = loss + divergence(fixed, logits, wrong, 1)
    elif name == "preference":
        for pair in pairs:
            better, worse = (
                cross_entropy(fixed, [one]) - cross_entropy(logits, [one]) for one in pair
            )
            loss = loss - functional.logsigmoid(DPO_BETA * (better - worse))
    return loss / sum(len(answer.tokens) for answer in answers)


def train(name, student, teacher, answers, finetune, epochs):
    samples = by_image(answers)
    steps = epochs * math.ceil(len(samples) / finetune["batch_size"])
    weights = [weight for weight in student.llava.parameters() if weight.requires_grad]
    optimizer = torch.optim.AdamW(weights, finetune["learning_rate"], weight_decay=0, fused=True)
    schedule = transformers.get_cosine_schedule_with_warmup(
        optimizer, math.ceil(0.03 * steps), steps
    )
    own, fixed = {}, teacher.all_logits(answers) if name.startswith("soft") else {}
    for epoch in range(epochs):
        if epoch > 0 and name == "on-policy":
            own = student.differing(answers)
            fixed |= teacher.all_logits([answer for answer in own.values() if answer not in fixed])
        if epoch > 0 and name == "preference":
            own = student.differing(answers)
            fixed = student.all_logits([*own, *own.values()])
        random.shuffle(samples)
        for batch in batches(samples, finetune["batch_size"]):
            batch_loss(name, student, concatenated(batch), own, fixed).backward()
            torch.nn.utils.clip_grad_norm_(weights, 1)
            optimizer.step()
            schedule.step()
            optimizer.zero_grad()


def accuracy(model, expected):
    """The fraction of the reference answers that greedy decoding reproduces."""
    logits = model.all_logits(expected)
    return sum(
        tuple(logits[answer].argmax(1).tolist()) == answer.tokens for answer in expected
    ) / len(expected)


def read(trial, settings):
    """The teacher's answers to the initial instructions, and the evaluation's references."""
    tokenizer = transformers.AutoTokenizer.from_pretrained(settings["models"]["teacher"]["path"])

    def answer(image, *texts):
        tokens = (tokenizer.encode(text, add_special_tokens=False) for text in texts)
        return Answer(image, *((*some, tokenizer.eos_token_id) for some in tokens))

    records = json.loads(pathlib.Path(settings["data"]["instructions"]).read_text())
    images = {
        record["id"]: pathlib.Path(settings["data"]["images"], record["image"])
        for record in records
    }
    rows = sqlite3.connect(f"file:{trial}/run/run.sqlite?mode=ro", uri=True).execute(FIRST_ANSWERS)
    evaluation = pathlib.Path(settings["evaluate"][0]["path"])
    return [answer(images[record], *texts) for record, *texts in rows], [
        answer(evaluation.parent / item["image"], item["question"], item["answer"])
        for item in report.read(evaluation)
    ]


def main():
    parser = argparse.ArgumentParser(description="Evaluates losses that comd does not implement.")
    parser.add_argument("trial", type=pathlib.Path, help="such as runs/experiments/rounds-1")
    parser.add_argument("--losses", nargs="+", choices=LOSSES, default=LOSSES)
    parser.add_argument("--epochs", type=int, default=4)
    chosen = parser.parse_args()
    torch.set_flush_denormal(True)
    settings = json.loads((chosen.trial / "settings.json").read_text())
    answers, expected = read(chosen.trial, settings)
    teacher, seed = Model(settings["models"]["teacher"]["path"]), settings["method"]["seed"]
    for name in chosen.losses:
        line = {"loss": name, "epochs": chosen.epochs, "seed": seed}
        if any(line.items() <= done.items() for done in report.read(LINES)):
            continue
        transformers.set_seed(seed)
        student, began = Model(chosen.trial / "run/students/0"), time.process_time()
        train(name, student, teacher, answers, settings["finetune"], chosen.epochs)
        line |= {
            "minutes": round((time.process_time() - began) / 60, 1),
            "accuracy": accuracy(student, expected),
        }
        with LINES.open("a") as file:
            print(json.dumps(line), file=file)
        print(f"{name}: accuracy {100 * line['accuracy']:.1f} %, {line['minutes']} CPU minutes")


if __name__ == "__main__":
    main()
