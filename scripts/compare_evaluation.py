"""Compares `comd eval` with VLMEvalKit and transformers: SmolVLM at one tile, on ScienceQA.

    python3 scripts/compare_evaluation.py VLMEVALKIT SCIENCEQA --out FOLDER --comd COMD

VLMEVALKIT is a checkout of open-compass/VLMEvalKit. SCIENCEQA has test*.jsonl in LLaVA's format
and its images. Both programs get the same table of the first questions that have an image.
transformers' replies are kept in FOLDER and reused; without --comd, only they are computed.
Fails unless both choose the same letter for at least 97 % of the questions.

Needs torch, torchvision, transformers, pandas and pillow.
"""

import argparse
import base64
import json
import re
import subprocess
import sys
import tempfile
from pathlib import Path

import vlmevalkit

NAME = "ScienceQA_TEST"
TILE = 512


def questions(folder):
    """The rows of a VLMEvalKit table. The line before the choices is the question."""
    for record in read_lines(min(folder.glob("test*.jsonl"))):
        if not record.get("image"):
            continue
        text, *choices = re.split(r"\n[A-E]\. ", record["question"].removeprefix("<image>\n"))
        hint = ""
        if text.startswith("Context: "):
            hint, text = text.removeprefix("Context: ").rsplit("\n", 1)
        image = base64.b64encode((folder / record["image"]).read_bytes()).decode()
        row = dict(index=record["id"], image=image, hint=hint, question=text)
        yield row | dict(zip("ABCDE", choices, strict=False)) | dict(answer=record["answer"])


def read_lines(path):
    return [json.loads(line) for line in path.open()] if path.exists() else []


def reference_replies(data, options):
    """The replies of VLMEvalKit's SmolVLM class, on the CPU."""
    path = options.out / f"transformers-{Path(options.model).name}.jsonl"
    replies = {line["id"]: line["answer"] for line in read_lines(path)}
    missing = [row for _, row in data.data.iterrows() if str(row["index"]) not in replies]
    if not missing:
        return replies
    import torch
    from transformers import AutoModelForImageTextToText, AutoProcessor
    from vlmeval.vlm.smolvlm import SmolVLM

    torch.set_num_threads(options.threads)
    model = SmolVLM.__new__(SmolVLM)  # its constructor requires CUDA
    model.processor = AutoProcessor.from_pretrained(options.model, size={"longest_edge": TILE})
    model.model = AutoModelForImageTextToText.from_pretrained(options.model, dtype=torch.float32)
    model.kwargs = dict(max_new_tokens=512)
    for row in missing:
        name = str(row["index"])
        replies[name] = model.generate_inner(data.build_prompt(row), NAME)
        with path.open("a") as file:
            print(json.dumps(dict(id=name, answer=replies[name])), file=file)
    return replies


def comd_replies(table, options):
    """What `comd eval` saves for each question. Nothing is reused from an earlier call."""
    with tempfile.TemporaryDirectory(dir=options.out) as folder:
        model = f"{folder}/smolvlm"
        convert = ["model", "convert", options.model, "--image-side", str(TILE), "--out", model]
        subprocess.run([options.comd, *convert], check=True)
        evaluate = ["eval", table, "--model", model, "--answers", folder]
        subprocess.run([options.comd, *evaluate, "--threads", str(options.threads)], check=True)
        saved = next(Path(folder).glob("*.answers.jsonl")).replace(options.out / "comd.jsonl")
    return {line["id"]: line for line in read_lines(saved)}


def main():
    parser = argparse.ArgumentParser(description=__doc__.split("\n")[0])
    parser.add_argument("vlmevalkit")
    parser.add_argument("scienceqa", type=Path)
    parser.add_argument("--out", type=Path, required=True)
    parser.add_argument("--comd")
    parser.add_argument("--model", default="HuggingFaceTB/SmolVLM-256M-Instruct")
    parser.add_argument("--count", type=int, default=200)
    parser.add_argument("--threads", type=int, default=1)
    options = parser.parse_args()
    options.out.mkdir(parents=True, exist_ok=True)
    table = options.out / f"{NAME}.tsv"
    rows = list(questions(options.scienceqa))[: options.count]
    vlmevalkit.write_table(table, rows)
    vlmevalkit.load(options.vlmevalkit, options.out)
    from vlmeval.dataset.image_mcq import ImageMCQDataset
    from vlmeval.utils.matching_util import can_infer

    theirs = reference_replies(vlmevalkit.dataset(ImageMCQDataset, NAME), options)
    if not options.comd:
        return
    ours = comd_replies(table, options)
    counts = {}
    for row in rows:
        reference, saved = theirs[row["index"]], ours[row["index"]]
        reply = saved.get("answer", "").strip()
        choices = {letter: row[letter] for letter in "ABCDE" if letter in row}
        expected, found = (can_infer(text, dict(choices)) for text in (reference, reply))
        if found != expected:
            print(f"question {row['index']}: transformers {reference!r}, comd {reply!r}")
        for name, holds in {
            "same letter": found == expected,
            "same reply": reply == reference,
            "same letter by likelihood": saved.get("choice") == expected,
            "correct, transformers": expected == row["answer"],
            "correct, comd": found == row["answer"],
        }.items():
            counts[name] = counts.get(name, 0) + holds
    for name, count in counts.items():
        print(f"{name}: {count} of {len(rows)} ({count / len(rows):.1%})")
    sys.exit(counts["same letter"] < 0.97 * len(rows))


if __name__ == "__main__":
    main()
