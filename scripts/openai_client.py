#!/usr/bin/env python3
"""Tests `comd serve` with the `openai` client: text, images, streaming, logprobs and errors.

usage: openai_client.py --comd FILE
"""

import argparse
import base64
import pathlib
import re
import subprocess
import tempfile

import openai

TOP = pathlib.Path(__file__).resolve().parent.parent


def ask(client, image=None, **options):
    content = [{"type": "text", "text": "how many objects are there ?"}]
    if image:
        url = "data:image/png;base64," + base64.b64encode(image).decode()
        content.insert(0, {"type": "image_url", "image_url": {"url": url}})
    return client.chat.completions.create(
        model=client.models.list().data[0].id, max_tokens=8, temperature=0,
        messages=[{"role": "user", "content": content}], **options)  # fmt: skip


def check(what, passed):
    print(f"{'ok    ' if passed else 'FAILED'}  {what}", flush=True)
    return passed


def try_all(client, image):
    whole = ask(client, image)
    answer = whole.choices[0].message.content
    parts = [
        part.choices[0].delta.content or ""
        for part in ask(client, image, stream=True)
        if part.choices
    ]
    top = ask(client, image, logprobs=True, top_logprobs=3).choices[0].logprobs.content
    yield check(f"a request with an image is answered: {answer!r}", bool(answer))
    yield check("usage counts the tokens", whole.usage.completion_tokens > 0)
    yield check("a request without an image is answered", bool(ask(client).choices))
    yield check("streaming returns the same answer", "".join(parts) == answer)
    yield check("top logprobs are returned", len(top[0].top_logprobs) == 3)
    tool = {"type": "function", "function": {"name": "f", "parameters": {"type": "object"}}}
    for name, options in {"n=2": {"n": 2}, "a tool": {"tools": [tool]}}.items():
        try:
            ask(client, **options)
            yield check(f"{name} is rejected", False)
        except openai.BadRequestError as error:
            yield check(f"{name} is rejected: {error.body['message']}", True)


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--comd", required=True)
    comd = parser.parse_args().comd
    with tempfile.TemporaryDirectory() as folder:
        subprocess.run([comd, "shapes", "sample", "--count", "1", "--questions", "1", "--captions",
                        "1", "--evaluation", "1", "--out", folder], check=True)  # fmt: skip
        image = next(pathlib.Path(folder, "images").iterdir()).read_bytes()
    server = subprocess.Popen(
        [comd, "serve", TOP / "Models/shapes/teacher", "--port", "0", "--chat-template", "plain"],
        stderr=subprocess.PIPE,
        text=True,
    )
    try:
        address = next(found[0] for line in server.stderr if (found := re.search(r"http\S+", line)))
        client = openai.OpenAI(
            base_url=address.removesuffix("/v1") + "/v1", api_key="none", timeout=60, max_retries=0
        )
        good = all(list(try_all(client, image)))
    finally:
        server.terminate()
        server.wait(30)
    raise SystemExit(0 if good else 1)


if __name__ == "__main__":
    main()
