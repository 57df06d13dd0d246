#!/usr/bin/env python3
"""Compares comd with transformers and llama.cpp on complete models and prints the largest errors.

usage: models.py [--comd FILE] [--image FILE] [--llama-server FILE] [MODEL...]
needs: pip install torch torchvision transformers pillow num2words xllamacpp

By default, it uses the tiny random models of the tests. Each model gets one prompt with one image.

  logits, gradients  maximum difference, relative to the tensor's largest value
  generation         how many leading tokens of 12 greedy ones match transformers
  folder             logits of transformers and its processor on the folder that comd saved
  llama.cpp          matching greedy tokens from its server on comd's GGUF files, without and with
                     the image
  log p              maximum difference between llama.cpp's and transformers' logprobs
"""

import argparse
import base64
import contextlib
import itertools
import json
import pathlib
import shutil
import socket
import subprocess
import sys
import tempfile
import time
import urllib.request

import torch
import transformers
import xllamacpp
from PIL import Image
from safetensors.torch import load_file

TOP = pathlib.Path(__file__).resolve().parent.parent
FIXTURES = TOP / "Tests/Fixtures/Transformer"
NAMES = ["qwen3", "smolvlm", "gemma3-vision", "internvl", "qwen3-vl"]
PROMPT, TOKENS = "What is in this picture?", 12


def output(*command):
    return subprocess.check_output([str(word) for word in command], text=True)


def deviation(found, expected, least=0):
    return ((found - expected).abs().max() / expected.abs().max().clamp(min=least)).item()


def agreement(found, expected):
    equal = [a == b for a, b in zip(found, expected, strict=False)] + [False]
    return f"{equal.index(False)}/{len(found)}"


def load(folder, image):
    """Returns the model and its inputs for the prompt."""
    config = transformers.AutoConfig.from_pretrained(folder)
    model = getattr(transformers, config.architectures[0]).from_pretrained(
        folder, dtype=torch.float32
    )
    processor, content = transformers.AutoProcessor.from_pretrained(folder), PROMPT
    if hasattr(config, "vision_config"):
        processor.image_processor = transformers.AutoImageProcessor.from_pretrained(
            folder, backend="pil"
        )
        content = [{"type": "image", "path": str(image)}, {"type": "text", "text": PROMPT}]
    more = {"enable_thinking": False} if "enable_thinking" in processor.chat_template else {}
    return model, processor.apply_chat_template(
        [{"role": "user", "content": content}],
        add_generation_prompt=True,
        tokenize=True,
        return_dict=True,
        return_tensors="pt",
        **more,
    )


def gradients(model, work):
    """The gradients by checkpoint name, via `save_pretrained`. Overwrites the model's weights."""
    for weight in model.parameters():
        weight.data = torch.zeros_like(weight) if weight.grad is None else weight.grad
    model.save_pretrained(work / "gradients")
    return load_file(work / "gradients/model.safetensors")


@contextlib.contextmanager
def llama_server(folder, program):
    """Serves a folder's GGUF files with `program` (default: xllamacpp), and yields the URL."""
    model, tower = folder / "model.gguf", folder / "mmproj.gguf"
    if program is None:
        settings = xllamacpp.CommonParams()
        settings.model.path, settings.mmproj.path = str(model), str(tower) if tower.exists() else ""
        settings.n_parallel, settings.n_ctx, settings.warmup, settings.verbosity = 1, 2048, False, 1
        settings.cpuparams.n_threads = settings.cpuparams_batch.n_threads = 1
        server = xllamacpp.Server(settings)
        yield server.listening_address
        return
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    options = (
        f"--port {port} --parallel 1 --ctx-size 2048 --threads 1 --no-warmup --verbosity 1".split()
    )
    with subprocess.Popen(
        [program, "--model", model, *options, *(["--mmproj", tower] if tower.exists() else [])]
    ) as process:
        try:
            wait_for(f"http://127.0.0.1:{port}/health", process)
            yield f"http://127.0.0.1:{port}"
        finally:
            process.terminate()


def wait_for(url, process):
    deadline = time.time() + 300
    while process.poll() is None and time.time() < deadline:
        with contextlib.suppress(OSError), urllib.request.urlopen(url, timeout=5):
            return
        time.sleep(0.2)
    sys.exit(f"{process.args[0]} does not respond at {url}")


def llama_tokens(server, image):
    content = [{"type": "text", "text": PROMPT}]
    if image:
        url = "data:image/png;base64," + base64.b64encode(image.read_bytes()).decode()
        content.insert(0, {"type": "image_url", "image_url": {"url": url}})
    body = {
        "messages": [{"role": "user", "content": content}],
        "max_tokens": TOKENS,
        "temperature": 0,
        "logprobs": True,
        "chat_template_kwargs": {"enable_thinking": False},
    }
    request = urllib.request.Request(
        f"{server}/v1/chat/completions",
        json.dumps(body).encode(),
        {"Content-Type": "application/json"},
    )
    with urllib.request.urlopen(request, timeout=3600) as reply:
        return [
            (token["id"], token["logprob"])
            for token in json.load(reply)["choices"][0]["logprobs"]["content"]
        ]


def greedy(model, inputs):
    """Tokens with their log-probabilities."""
    reply = model.generate(
        **inputs,
        max_new_tokens=TOKENS,
        do_sample=False,
        output_logits=True,
        return_dict_in_generate=True,
    )
    best = [logits[0].log_softmax(0).max(0) for logits in reply.logits]
    return [(token.item(), value.item()) for value, token in best]


def llama_cells(found, own, expected):
    """llama.cpp's agreement with comd, and its logprob error up to the first differing token."""
    tokens = [token for token, _ in found]
    same = itertools.takewhile(
        lambda pair: pair[0][0] == pair[1][0], zip(found, expected, strict=False)
    )
    distances = [abs(one[1] - other[1]) for one, other in same]
    return [agreement(own, tokens), f"{max(distances):.0e}" if distances else "–"]


def compare(comd, llama, folder, image, work):
    """Returns the model's table cells, and whether it matches transformers."""
    model, inputs = load(folder, image)
    shown = ["--image", image] if "pixel_values" in inputs else []
    ids = inputs["input_ids"][0]
    given = ["--model", folder, "--tokens", ",".join(map(str, ids.tolist())), *shown]
    output(f"{comd}-dev", "parity", "logits", *given, "--out", work / "logits")
    mask = ",".join("0" * (len(ids) - 6) + "1" * 6)
    output(
        f"{comd}-dev",
        "parity",
        "gradients",
        *given,
        "--mask",
        mask,
        "--train=all",
        "--out",
        work / "own",
    )
    ask = [
        comd,
        "generate",
        "--model",
        folder,
        "--prompt",
        PROMPT,
        "--max-new-tokens",
        TOKENS,
        "--json",
    ]
    own = json.loads(output(*ask, *shown))
    expected = greedy(model, inputs)
    written = [token for token, _ in expected]
    logits = model(**inputs).logits[0]
    torch.nn.functional.cross_entropy(logits[-7:-1], ids[-6:]).backward()
    found = load_file(work / "own")
    output(comd, "model", "convert", folder, "--out", work / "saved")
    again, inputs_again = load(work / "saved", image)
    deviations = [
        deviation(load_file(work / "logits")["logits"], logits),
        # Some gradients are zero up to rounding error.
        max(
            deviation(found[name], tensor, least=1e-3)
            for name, tensor in gradients(model, work).items()
        ),
        deviation(again.requires_grad_(False)(**inputs_again).logits[0], logits),
    ]
    output(comd, "model", "convert", folder, "--gguf", "--out", work / "gguf")
    cells = [f"{value:.0e}" if value else "0" for value in deviations] + [
        agreement(own["tokens"], written)
    ]
    with llama_server(work / "gguf", llama) as server:
        cells += llama_cells(llama_tokens(server, None), json.loads(output(*ask))["tokens"], [])[:1]
        cells += llama_cells(
            llama_tokens(server, image if shown else None), own["tokens"], expected
        )
    is_equal = own["prompt_tokens"] == len(ids) and own["tokens"] == written[: len(own["tokens"])]
    return cells, is_equal and max(deviations) < 1e-3


def comparable(folder, work):
    """Gives the tiny Qwen3-VL model M-RoPE sections that cover all frequencies.

    llama.cpp does not rotate the frequencies outside the sections. That is negligible in real
    models, but not in the tiny one.
    """
    if folder != FIXTURES / "qwen3-vl":
        return folder
    file = shutil.copytree(folder, work / "model") / "config.json"
    config = json.loads(file.read_text())
    config["text_config"]["rope_parameters"]["mrope_section"] = [3, 3, 2]
    file.write_text(json.dumps(config))
    return file.parent


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("models", nargs="*", default=[FIXTURES / name for name in NAMES])
    parser.add_argument("--comd", default=TOP / ".build/release/comd")
    parser.add_argument(
        "--image", type=pathlib.Path, help="default: an image that the tiny models do not resize"
    )
    parser.add_argument("--llama-server", help="a llama-server binary to use instead of xllamacpp")
    chosen = parser.parse_args()
    transformers.logging.disable_progress_bar()
    print("| model | logits | gradients | folder | generation | llama.cpp | with image | log p |")
    print("|---" * 8 + "|")
    failed = []
    for folder in chosen.models:
        with tempfile.TemporaryDirectory() as work:
            work = pathlib.Path(work)
            Image.open(FIXTURES / "smolvlm/picture-0.png").resize((48, 32)).save(work / "image.png")
            image = chosen.image or work / "image.png"
            cells, agrees = compare(
                chosen.comd, chosen.llama_server, comparable(folder, work), image, work
            )
        print("|", " | ".join([pathlib.Path(folder).name, *cells]), "|", flush=True)
        failed += [] if agrees else [str(folder)]
    if failed:
        sys.exit("mismatch with transformers: " + ", ".join(failed))


if __name__ == "__main__":
    main()
