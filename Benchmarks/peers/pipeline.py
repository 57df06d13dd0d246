"""One iteration with third-party tools, for ../iteration.py. Prints its start and phase times.

usage: pipeline.py REQUESTS.json STUDENT_OUTPUT_FOLDER

A GGUF teacher runs in llama.cpp's server, with continuous batching and the prompt cache. Both
orders of a judgment go to the same slot. Each slot prefills a prompt's static text separately, so
each role uses the number of slots that was fastest (docs/log/generation.md).

A teacher with a DINOv2 tower, which llama.cpp cannot load, runs in transformers. So does the
student, which therefore needs no conversion after fine-tuning. Unlike plain `generate`, this code
caches prompt prefixes and image features, and does not pad prompts. The judge generates only its
two scores.
"""

import concurrent.futures
import itertools
import json
import operator
import os
import pathlib
import queue
import sys
import time
import urllib.request

import torch
import transformers
import xllamacpp
from PIL import Image

import measuring

THREADS = len(os.sched_getaffinity(0))
TEMPERATURE, SCORE_TOKENS = 0.5, 3
SLOTS = {"teacher": 8, "judge": 1, "augmentor": 2}
# Decode batch sizes in transformers. For the judge's few tokens, padding outweighs a large batch.
DECODE_BATCH, JUDGE_BATCH = 64, 4
# Samples per optimizer step, and per forward and backward pass.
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
        groups = [
            list(group)
            for _, group in itertools.groupby(by_question, lambda request: request["question"])
        ]
        with concurrent.futures.ThreadPoolExecutor(slots) as pool:
            list(pool.map(self.answer_in_one_slot, groups))

    def answer_in_one_slot(self, requests):
        slot = self.slots.get()
        for request in requests:
            body = {"prompt": request["prompt"], "n_predict": length(request), "ignore_eos": True}
            body |= {"temperature": TEMPERATURE, "cache_prompt": True, "id_slot": slot}
            asked = urllib.request.Request(
                f"{self.server.listening_address}/completion", json.dumps(body).encode()
            )
            with urllib.request.urlopen(asked) as reply:
                assert json.load(reply)["tokens_predicted"] == length(request)
        self.slots.put(slot)


class Transformers:
    def __init__(self, folder):
        config = transformers.AutoConfig.from_pretrained(folder)
        self.model = getattr(transformers, config.architectures[0]).from_pretrained(
            folder, dtype=torch.float32
        )
        self.tokenizer = transformers.AutoTokenizer.from_pretrained(folder)
        self.features = {}
        if hasattr(config, "vision_config"):
            self.processor = transformers.AutoImageProcessor.from_pretrained(folder)
            self.model.model.vision_tower.requires_grad_(False)

    def features_of(self, image):
        """The frozen tower's features, cached per image."""
        if image not in self.features:
            given = self.processor(Image.open(image).convert("RGB"), return_tensors="pt")
            layers = self.model.model.vision_tower(
                given["pixel_values"], output_hidden_states=True
            ).hidden_states
            self.features[image] = layers[self.model.config.vision_feature_layer][0, 1:]
        return self.features[image]

    def embed(self, text, image):
        """Returns each position's token or image path, and the embeddings: (positions, hidden)."""
        before, *after = (
            self.tokenizer.encode(part, add_special_tokens=False) for part in text.split("<image>")
        )
        table = self.model.get_input_embeddings()
        if not image:
            return before, table(torch.tensor(before))
        seen = self.model.model.multi_modal_projector(self.features_of(image))
        words = table(torch.tensor(before + after[0]))
        return before + [image] * len(seen) + after[0], torch.cat(
            [words[: len(before)], seen, words[len(before) :]]
        )

    def prefill(self, requests):
        """Yields each request with its KV cache and first logits, reusing the previous prefix."""
        cache, cached = transformers.DynamicCache(), []
        for request in requests:
            positions, rows = self.embed(request["prompt"], request["image"])
            assert len(positions) == request["read"]
            common = sum(
                1 for _ in itertools.takewhile(bool, map(operator.eq, cached, positions[:-1]))
            )
            cache.crop(common - len(cached))
            logits = self.model(
                inputs_embeds=rows[None, common:], cache=cache, use_cache=True, logits_to_keep=1
            ).logits
            cached = positions
            yield request, [(layer.keys, layer.values) for layer in cache.layers], logits[:, -1]

    def decode(self, batch):
        """Decodes a batch, and removes each sequence when it is finished."""
        requests, caches, logits = zip(*batch, strict=True)
        read = torch.tensor([request["read"] for request in requests])
        left, width, logits = (
            torch.tensor([length(request) for request in requests]),
            int(read.max()),
            torch.cat(logits),
        )

        def padded(tensors):
            return torch.cat(
                [torch.nn.functional.pad(one, (0, 0, width - one.shape[2], 0)) for one in tensors]
            )

        cache = transformers.DynamicCache(
            [tuple(map(padded, zip(*layer, strict=True))) for layer in zip(*caches, strict=True)]
        )
        while True:
            tokens = torch.multinomial((logits / TEMPERATURE).softmax(-1), 1)
            left -= 1
            if not left.any():
                return
            if not left.all():
                going = left.nonzero()[:, 0]
                cache.batch_select_indices(going)
                tokens, read, left = tokens[going], read[going], left[going]
            width += 1
            mask = torch.arange(width) >= width - 1 - read[:, None]
            logits = self.model(
                tokens, attention_mask=mask, position_ids=read[:, None], cache=cache, use_cache=True
            ).logits[:, -1]
            read = read + 1

    @torch.no_grad()
    def answer(self, requests, slots=None):
        """Prefills prompts one at a time, without padding, grouped by image."""
        self.model.eval()
        prefilled = self.prefill(
            sorted(requests, key=lambda request: (request["image"] or "", request["prompt"]))
        )
        size = DECODE_BATCH if any(request["written"] for request in requests) else JUDGE_BATCH
        while batch := list(itertools.islice(prefilled, size)):
            self.decode(batch)

    def finetune(self, samples, folder):
        self.model.train()
        weights = [weight for weight in self.model.parameters() if weight.requires_grad]
        optimizer = torch.optim.AdamW(weights, lr=2e-5, weight_decay=0, fused=True)
        for batch in batches(samples, BATCH):
            batch.sort(
                key=lambda sample: sample["read"] + len(self.tokenizer.tokenize(sample["answer"]))
            )
            for some in batches(batch, MICRO_BATCH):
                self.loss(some).backward()
            torch.nn.utils.clip_grad_norm_(weights, 1)
            optimizer.step()
            optimizer.zero_grad()
        self.model.save_pretrained(folder)

    def loss(self, samples):
        """Right-pads, so that attention needs no mask. Computes logits only for the answers."""
        answers = [sample["answer"] + "<|im_end|>" for sample in samples]
        embedded = [
            self.embed(sample["prompt"] + answer, sample["image"])
            for sample, answer in zip(samples, answers, strict=True)
        ]
        given = torch.nn.utils.rnn.pad_sequence([rows for _, rows in embedded], batch_first=True)
        hidden = self.model.model(inputs_embeds=given, use_cache=False).last_hidden_state
        rows = torch.cat(
            [
                one[sample["read"] - 1 : len(positions) - 1]
                for one, sample, (positions, _) in zip(hidden, samples, embedded, strict=True)
            ]
        )
        targets = [
            token
            for sample, (positions, _) in zip(samples, embedded, strict=True)
            for token in positions[sample["read"] :]
        ]
        return torch.nn.functional.cross_entropy(
            self.model.lm_head(rows), torch.tensor(targets), reduction="sum"
        )


def main(file, finetuned):
    begun = time.time()
    torch.set_num_threads(THREADS)
    transformers.logging.disable_progress_bar()
    work = json.loads(pathlib.Path(file).read_text())
    requests, loaded = work["requests"], {}
    answers = {request["question"]: request["answer"] for request in requests["teacher"]}
    samples = [
        request | {"answer": answers[request["question"]]} for request in requests["student"]
    ]

    def model(role):
        path = work["models"][role]
        if role not in loaded:
            loaded[role] = LlamaServer(path) if path.endswith(".gguf") else Transformers(path)
        return loaded[role]

    def ask_teacher(role):
        model("teacher").answer(requests[role], SLOTS[role])

    phases = {
        "answering": lambda: ask_teacher("teacher"),
        "tuning": lambda: model("student").finetune(samples, finetuned),
        "assessing": lambda: (model("student").answer(requests["student"]), ask_teacher("judge")),
        "augmenting": lambda: ask_teacher("augmentor"),
    }
    seconds = {name: round(measuring.seconds(phase), 3) for name, phase in phases.items()}
    print(json.dumps({"begun": begun} | seconds), flush=True)


if __name__ == "__main__":
    main(*sys.argv[1:])
