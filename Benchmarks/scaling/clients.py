#!/usr/bin/env python3
"""Calls comd as a Python program or an HTTP client does, in a folder of `features.py`.

usage: clients.py load|predict|evaluate|run|serve STUDENT
"""

import base64
import concurrent.futures
import json
import pathlib
import socket
import subprocess
import sys
import time
import urllib.request

import comd

IMAGES = pathlib.Path("shapes/images")
CONCURRENT_REQUESTS = 8


def ask(port: int, image: pathlib.Path) -> None:
    url = "data:image/png;base64," + base64.b64encode(image.read_bytes()).decode()
    content = [{"type": "image_url", "image_url": {"url": url}}]
    body = json.dumps({"messages": [{"role": "user", "content": content}]}).encode()
    with urllib.request.urlopen(f"http://127.0.0.1:{port}/v1/chat/completions", body) as reply:
        reply.read()


def serve(student: str) -> None:
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    with subprocess.Popen(["comd", "serve", student, "--port", str(port)]) as server:
        try:
            while server.poll() is None:
                with socket.socket() as probe:
                    if probe.connect_ex(("127.0.0.1", port)) == 0:
                        break
                time.sleep(0.01)
            with concurrent.futures.ThreadPoolExecutor(CONCURRENT_REQUESTS) as pool:
                list(pool.map(lambda image: ask(port, image), IMAGES.iterdir()))
        finally:
            server.terminate()


def main(call: str, student: str) -> None:
    if call == "load":
        with comd.load(student) as loaded:
            loaded.predict(sorted(IMAGES.iterdir()))
    elif call == "predict":
        list(comd.predict(student, IMAGES))
    elif call == "evaluate":
        comd.evaluate("shapes/questions.jsonl", model=student, answers="out/python-answers")
    elif call == "run":
        comd.run(
            teacher="models/teacher",
            student=student,
            prompt="what covers the ground ?",
            choices=["sand", "water", "grass", "stars"],
            images=sorted(IMAGES.iterdir()),
            max_teacher_requests=len(list(IMAGES.iterdir())),
            dir="out/python-run",
        )
    else:
        serve(student)


if __name__ == "__main__":
    main(*sys.argv[1:])
