"""One iteration with other people's parts; prints when it began, and each phase's seconds. See ../iteration.py.

usage: pipeline.py REQUESTS.json FOLDER_OF_THE_TUNED_STUDENT

A teacher in GGUF runs in llama.cpp's server, with continuous batching and its prompt cache; both orders of a
judgement go to the same slot. Each slot reads a prompt's fixed text anew, so each role has the number of slots
that was quickest (docs/log/generation.md). A teacher with a DINOv2 tower, which llama.cpp cannot load, runs in
transformers, in batches of similar length. So does the student, which is then not converted after its tuning. A
judge writes its two scores and nothing else.
"""

import concurrent.futures
import itertools
import json
import os
import pathlib
import queue
import sys
import time
import urllib.request

import measuring
import torch
import transformers
import xllamacpp
from PIL import Image

THREADS = len(os.sched_getaffinity(0))
TEMPERATURE, SCORE_TOKENS = 0.5, 3
SLOTS = {"teacher": 8, "judge": 1, "augmentor": 2}
# Requests or samples of a batch of transformers, and samples of a pass in a training step.
BATCH, MICRO_BATCH = 16, 4


def batches(items, size):
    return [items[start : start + size] for start in range(0, len(items), size)]


def length(request):
    return request["written"] or SCORE_TOKENS


class LlamaServer:
    def __init__(self, file):
        settings = xllamacpp.CommonParams()
        settings.model.path, settings.warmup, settings.verbosity = file, False, 1
        settings.n_parallel = max(SLOTS.values())
        settings.n_ctx = 2048 * settings.n_parallel
        settings.cpuparams.n_threads = settings.cpuparams_batch.n_threads = THREADS
        self.server = xllamacpp.Server(settings)

    def answer(self, requests, slots):
        self.slots = queue.SimpleQueue()
        for slot in range(slots):
            self.slots.put(slot)
        by_question = sorted(requests, key=lambda request: request["question"])
        groups = [list(group) for _, group in itertools.groupby(by_question, lambda request: request["question"])]
        with concurrent.futures.ThreadPoolExecutor(slots) as pool:
            list(pool.map(self.answer_in_one_slot, groups))

    def answer_in_one_slot(self, requests):
        slot = self.slots.get()
        for request in requests:
            body = {"prompt": request["prompt"], "n_predict": length(request), "ignore_eos": True}
            body |= {"temperature": TEMPERATURE, "cache_prompt": True, "id_slot": slot}
            asked = urllib.request.Request(f"{self.server.listening_address}/completion", json.dumps(body).encode())
            with urllib.request.urlopen(asked) as reply:
                assert json.load(reply)["tokens_predicted"] == length(request)
        self.slots.put(slot)


class Transformers:
    def __init__(self, folder):
        config = transformers.AutoConfig.from_pretrained(folder)
        self.model = getattr(transformers, config.architectures[0]).from_pretrained(folder, dtype=torch.float32)
        self.tokenizer = transformers.AutoTokenizer.from_pretrained(folder, padding_side="left")
        self.tokenizer.pad_token = "<|im_end|>"
        if hasattr(config, "vision_config"):
            self.processor = transformers.AutoImageProcessor.from_pretrained(folder)
            self.picture = self.tokenizer.convert_ids_to_tokens(config.image_token_id) * config.image_seq_length
            self.model.model.vision_tower.requires_grad_(False)

    def inputs(self, requests, texts):
        pictures = [Image.open(request["picture"]).convert("RGB") for request in requests if request["picture"]]
        texts = [text.replace("<image>", self.picture) for text in texts] if pictures else texts
        given = self.tokenizer(texts, padding=True, add_special_tokens=False, return_tensors="pt")
        return dict(given) | (dict(self.processor(pictures, return_tensors="pt")) if pictures else {})

    @torch.inference_mode()
    def answer(self, requests, slots=None):
        """It has no prompt cache, so its batches are always full."""
        self.model.eval()
        for batch in batches(sorted(requests, key=lambda request: request["read"]), BATCH):
            given = self.inputs(batch, [request["prompt"] for request in batch])
            assert given["attention_mask"].sum() == sum(request["read"] for request in batch)
            # A batch goes on until its longest answer ends.
            count = max(map(length, batch))
            self.model.generate(
                **given, min_new_tokens=count, max_new_tokens=count, do_sample=True, temperature=TEMPERATURE,
                pad_token_id=self.tokenizer.pad_token_id,
            )  # fmt: skip

    def tune(self, samples, folder):
        self.model.train()
        weights = [weight for weight in self.model.parameters() if weight.requires_grad]
        optimizer = torch.optim.AdamW(weights, lr=2e-5, weight_decay=0, fused=True)
        for batch in batches(samples, BATCH):
            batch.sort(key=lambda sample: sample["read"] + len(self.tokenizer.tokenize(sample["answer"])))
            for some in batches(batch, MICRO_BATCH):
                self.loss(some).backward()
            torch.nn.utils.clip_grad_norm_(weights, 1)
            optimizer.step()
            optimizer.zero_grad()
        self.model.save_pretrained(folder)

    def loss(self, samples):
        """Logits are computed for the length of the longest answer only."""
        answers = [sample["answer"] + "<|im_end|>" for sample in samples]
        given = self.inputs(samples, [sample["prompt"] + answer for sample, answer in zip(samples, answers)])
        counts = torch.tensor([len(self.tokenizer.tokenize(answer)) for answer in answers])
        most = int(counts.max())
        logits = self.model(**given, use_cache=False, logits_to_keep=most + 1).logits[:, :-1]
        targets = given["input_ids"][:, -most:].masked_fill(torch.arange(most) < most - counts[:, None], -100)
        return torch.nn.functional.cross_entropy(logits.flatten(0, 1), targets.flatten(), reduction="sum")


def main(file, tuned):
    begun = time.time()
    torch.set_num_threads(THREADS)
    transformers.logging.disable_progress_bar()
    work = json.loads(pathlib.Path(file).read_text())
    requests, loaded = work["requests"], {}
    answers = {request["question"]: request["answer"] for request in requests["teacher"]}
    samples = [request | {"answer": answers[request["question"]]} for request in requests["student"]]

    def model(role):
        path = work["models"][role]
        if role not in loaded:
            loaded[role] = LlamaServer(path) if path.endswith(".gguf") else Transformers(path)
        return loaded[role]

    def ask_teacher(role):
        model("teacher").answer(requests[role], SLOTS[role])

    phases = {
        "answering": lambda: ask_teacher("teacher"),
        "tuning": lambda: model("student").tune(samples, tuned),
        "assessing": lambda: (model("student").answer(requests["student"]), ask_teacher("judge")),
        "augmenting": lambda: ask_teacher("augmentor"),
    }
    seconds = {name: round(measuring.seconds(phase), 3) for name, phase in phases.items()}
    print(json.dumps({"begun": begun} | seconds), flush=True)


main(*sys.argv[1:])
