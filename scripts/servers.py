#!/usr/bin/env python3
"""Tests a real inference server with SmolVLM, on a dozen images.

As a teacher, the server is probed for logprobs, structured outputs and token usage. Then
`comd predict` asks it for free text, choices and a schema. With --student, it serves that task's
student instead. Its answers are printed beside those of the native engine; they may differ,
because servers preprocess images differently. Logs and answers are kept in .build/servers.
"""

import argparse
import json
import os
import shutil
import subprocess
import urllib.error
import urllib.request
from pathlib import Path

import launcher

WORK = launcher.TOP / ".build/servers"
TEACHER = "HuggingFaceTB/SmolVLM-500M-Instruct"
IMAGES = 12
# On a busy machine, the servers' threads spin while they wait for each other; use one there.
THREADS = os.environ.get("OMP_NUM_THREADS", len(os.sched_getaffinity(0)))
TASKS = {
    "free text": ["--prompt=What is the main subject? Answer with one word.", "--max-new-tokens=8"],
    "choices": ["--prompt=Who is in the photograph?", "--choices=dog,child,adult"],
    "schema": [
        "--prompt=Describe the photograph.",
        f"--schema={launcher.TOP}/Examples/photograph.schema.json",
        "--max-new-tokens=48",
    ],
}


def request(url, body=None):
    """Returns the JSON response, or {"error": the reason}."""
    data, headers = body and json.dumps(body).encode(), {"Content-Type": "application/json"}
    try:
        with urllib.request.urlopen(urllib.request.Request(url, data, headers), timeout=300) as got:
            return json.load(got)
    except urllib.error.HTTPError as error:
        return {"error": f"HTTP {error.code}: {error.read(300).decode(errors='replace')}"}
    except OSError as error:
        return {"error": str(error)}


def wait_for(run, url):
    run.wait_until(url, lambda: "error" not in request(url), 300, "server", interval=0.5)


def export_gguf(run, model):
    out = run.folder / "gguf"
    launcher.call(run.comd, "model", "convert", model, "--gguf", "--precision=f16", "--out", out)


def start_llama_cpp(run, model, port):
    """Like the next two, returns the name of the served model."""
    export_gguf(run, model)
    files = ["--model", "gguf/model.gguf", "--mmproj", "gguf/mmproj.gguf"]
    run.start(
        "server", "llama-server", *files, "--port", port, "--ctx-size", 4096, "--threads", THREADS
    )
    wait_for(run, f"http://127.0.0.1:{port}/health")
    return "model.gguf"


def start_ollama(run, model, port):
    export_gguf(run, model)
    own = {"HOME": str(run.folder), "OLLAMA_MODELS": str(run.folder / "models")}
    environment = os.environ | own | {"OLLAMA_HOST": f"127.0.0.1:{port}", "OLLAMA_NO_CLOUD": "1"}
    run.start("server", "ollama", "serve", env=environment)
    wait_for(run, f"http://127.0.0.1:{port}/api/version")
    example = (launcher.TOP / "Examples/engines/Modelfile").read_text()
    (run.folder / "gguf/Modelfile").write_text(f"{example}PARAMETER num_thread {THREADS}\n")
    launcher.call("ollama", "create", "smolvlm", cwd=run.folder / "gguf", env=environment)
    return "smolvlm"


def start_transformers(run, model, port):
    options = ["--host=127.0.0.1", f"--port={port}", "--dtype=float32"]
    run.start("server", "transformers", "serve", model, *options)
    wait_for(run, f"http://127.0.0.1:{port}/health")
    return str(model)


SERVERS = {
    "llama-cpp": (["llama-server", "--version"], start_llama_cpp),
    "ollama": (["ollama", "--version"], start_ollama),
    "transformers": (["transformers", "version"], start_transformers),
}


def probe(url, name):
    """Prints what the server supports, and returns whether it enforces a schema."""

    def ask(**parameters):
        message = {"role": "user", "content": [{"type": "text", "text": "Name a color."}]}
        body = {"model": name, "messages": [message], "max_tokens": 24, "temperature": 0}
        reply = request(url + "/chat/completions", body | parameters)
        return reply | reply.get("choices", [{}])[0]

    reply = ask()
    if "error" in reply:
        raise SystemExit(f"the server does not answer: {reply['error']}")
    print("usage:", reply.get("usage"))
    reply = ask(logprobs=True, top_logprobs=20)
    tokens = (reply.get("logprobs") or {}).get("content")
    print("top logprobs:", len(tokens[0]["top_logprobs"]) if tokens else reply.get("error", "none"))
    # No model would write this word unless it is forced to.
    schema = {"type": "object", "properties": {"a": {"enum": ["qzx"]}}, "required": ["a"]}
    form = {"type": "json_schema", "json_schema": {"name": "answer", "schema": schema}}
    reply = ask(response_format=form)
    enforced = "qzx" in reply.get("message", {}).get("content", "")
    print("response_format:", "enforced" if enforced else reply.get("error", "ignored"), flush=True)
    return enforced


def predict(run, out, model, *options):
    """Returns the answers by image. That none is valid is a result, not a failure."""
    file = run.folder / f"{out}.jsonl"
    run.start(
        out, run.comd, "predict", model, "images", "--out", file, f"--threads={THREADS}", *options
    ).wait(3600)
    if run.processes[out].returncode and "no image got an answer" not in run.log(out):
        raise run.error("comd predict failed", out)
    return {line["image"]: line for line in map(json.loads, file.read_text().splitlines())}


def compare(task, theirs, ours):
    pairs = [(line["answer"], ours[image]["answer"]) for image, line in theirs.items()]
    print(
        f"{task}: {len(theirs)} of {len(ours)} valid, "
        f"{sum('confidence' in line for line in theirs.values())} with a confidence, "
        f"{sum(a == b for a, b in pairs)} equal to the native engine's"
    )
    for pair in pairs:
        print("  {!r:40} built-in: {!r}".format(*pair), flush=True)


def test_teacher(run, model, url, name):
    enforced = probe(url, name)
    for task, options in TASKS.items():
        theirs = predict(run, task, url, f"--teacher-model={name}", *options)
        ours = predict(run, f"{task} built-in", model, *options)
        compare(task, theirs, ours)
        if len(theirs) < len(ours) and (enforced or task == "free text"):
            raise run.error("answers are missing", task)


def test_student(run, model, url, name):
    """Other programs do not know the task, so they get its prompt, and decode freely."""
    prompt = json.loads((model / "comd_task.json").read_text())["prompt"]
    theirs = predict(run, "student", url, f"--teacher-model={name}", f"--prompt={prompt}")
    ours = predict(run, "built-in", model)
    compare("student", theirs, ours)
    if len(theirs) < len(ours):
        raise run.error("answers are missing", "student")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("server", choices=SERVERS)
    parser.add_argument("--comd", required=True)
    data = os.environ.get("COMD_DATA_DIR")
    parser.add_argument("--images", type=Path, default=data and f"{data}/flickr8k_1000/images")
    parser.add_argument("--student", type=Path)
    options = parser.parse_args()
    version, start = SERVERS[options.server]
    if not shutil.which(version[0]):
        return print(f"skipped: {version[0]} is not on PATH")
    if not options.images:
        return print("skipped: set IMAGES to a folder of photographs")
    subprocess.run(version, check=True)
    folder = WORK / (options.server + ("-student" if options.student else ""))
    shutil.rmtree(folder, ignore_errors=True)
    with launcher.Run(options.comd, folder) as run:
        (folder / "images").mkdir()
        for image in sorted(filter(Path.is_file, options.images.iterdir()))[:IMAGES]:
            shutil.copy(image, folder / "images")
        model = (options.student or WORK / "teacher").resolve()
        if not options.student and not model.exists():
            launcher.call(run.comd, "model", "convert", TEACHER, "--image-side=512", "--out", model)
        (port,) = launcher.free_ports(1)
        test = test_student if options.student else test_teacher
        test(run, model, f"http://127.0.0.1:{port}/v1", start(run, model, port))


if __name__ == "__main__":
    main()
