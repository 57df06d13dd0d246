#!/usr/bin/env python3
"""Compares a VLM's greedy answers in comd with those in transformers or llama.cpp.

usage: compare_greedy.py MODEL PROMPT IMAGE... [--peers NAME...] [--precisions NAME...]

MODEL is a Hugging Face folder. transformers computes in f32. llama.cpp reads comd's GGUF export in
f16. Needs the packages in Benchmarks/peers/requirements.txt.
"""

import argparse
import base64
import json
import subprocess
import tempfile
from pathlib import Path

TOP = Path(__file__).resolve().parent.parent
MAX_TOKENS = 16


def messages(image, prompt):
    url = "data:image/jpeg;base64," + base64.b64encode(image.read_bytes()).decode()
    content = [{"type": "image_url", "image_url": {"url": url}}, {"type": "text", "text": prompt}]
    return [{"role": "user", "content": content}]


def comd_answers(options, precision):
    with tempfile.TemporaryDirectory() as folder:
        questions = Path(folder, "questions.jsonl")
        with questions.open("w") as file:
            for image in options.images:
                record = {"image": str(image.resolve()), "question": options.prompt, "answer": "?"}
                print(json.dumps(record), file=file)
        command = [options.comd, "eval", questions, "--model", options.model, "--answers", folder]
        command += ["--precision", precision, "--max-new-tokens", str(MAX_TOKENS)]
        subprocess.run(command, check=True, stdout=subprocess.DEVNULL)
        saved = next(Path(folder).glob("*.answers.jsonl")).read_text().splitlines()
    return [line["answer"] for line in sorted(map(json.loads, saved), key=lambda x: int(x["id"]))]


def transformers_answers(options):
    import torch
    import transformers

    processor = transformers.AutoProcessor.from_pretrained(options.model)
    model = transformers.AutoModelForImageTextToText.from_pretrained(
        options.model, dtype=torch.float32
    )
    for image in options.images:
        content = [{"type": "image", "path": str(image)}, {"type": "text", "text": options.prompt}]
        inputs = processor.apply_chat_template(
            [{"role": "user", "content": content}],
            add_generation_prompt=True,
            tokenize=True,
            return_dict=True,
            return_tensors="pt",
        )
        ids = model.generate(**inputs, max_new_tokens=MAX_TOKENS, do_sample=False)
        yield processor.decode(ids[0, inputs["input_ids"].shape[1] :], skip_special_tokens=True)


def llama_answers(options):
    import xllamacpp

    with tempfile.TemporaryDirectory() as folder:
        export = ["model", "convert", options.model, "--gguf", "--precision", "f16"]
        subprocess.run([options.comd, *export, "--out", f"{folder}/gguf"], check=True)
        settings = xllamacpp.CommonParams()
        settings.model.path = f"{folder}/gguf/model.gguf"
        settings.mmproj.path = f"{folder}/gguf/mmproj.gguf"
        settings.n_ctx, settings.verbosity = 4096, 1
        server = xllamacpp.Server(settings)
        for image in options.images:
            request = {"messages": messages(image, options.prompt), "max_tokens": MAX_TOKENS}
            reply = server.handle_chat_completions(request | {"temperature": 0})
            yield reply["choices"][0]["message"]["content"]


PEERS = {"transformers": transformers_answers, "llama.cpp": llama_answers}


def main():
    parser = argparse.ArgumentParser(description=__doc__.split("\n")[0])
    parser.add_argument("model")
    parser.add_argument("prompt")
    parser.add_argument("images", type=Path, nargs="+")
    parser.add_argument("--comd", default=str(TOP / ".build/release/comd"))
    parser.add_argument("--peers", nargs="+", choices=PEERS, default=list(PEERS))
    parser.add_argument("--precisions", nargs="+", default=["f32", "w8a8"], help="comd's")
    options = parser.parse_args()
    ours = {precision: comd_answers(options, precision) for precision in options.precisions}
    for peer in options.peers:
        theirs = list(PEERS[peer](options))
        for precision, answers in ours.items():
            pairs = [(a.strip(), b.strip()) for a, b in zip(answers, theirs, strict=True)]
            others = [pair for pair in pairs if pair[0] != pair[1]]
            print(
                f"comd in {precision} and {peer}: {len(pairs) - len(others)} of {len(pairs)} "
                f"answers are equal; the first others: {others[:8]}",
                flush=True,
            )


if __name__ == "__main__":
    main()
