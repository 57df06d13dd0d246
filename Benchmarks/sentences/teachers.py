"""The benchmark's two teachers. Each trains students, and answers the held-out questions."""

import contextlib
import pathlib
from collections.abc import Iterator
from typing import Any

from bench import NEW_TOKENS, TILE, Bench, Question, read_lines
from captions import Photograph

from stand_in import StandIn

REAL_MODEL = "HuggingFaceTB/SmolVLM-500M-Instruct"
# Fixed, so that an interrupted run can resume.
PORT = 8107
# For a million input and output tokens.
PRICES = (2.5, 10)

Result = dict[str, Any]


def training_answers(report: Result) -> int:
    """The teacher's answers of all iterations."""
    return int(report["iterations"][-1]["pools"]["cache"])


class RealTeacher:
    def __init__(self, bench: Bench) -> None:
        self.bench = bench

    def answers(self, questions: list[Question]) -> list[str]:
        return self.bench.ask(self.bench.with_one_tile(REAL_MODEL), questions)

    def train(self, name: str, *options: object) -> Result:
        report = self.bench.train(
            name,
            *("--teacher", REAL_MODEL, "--teacher-resolution", TILE),
            *("--max-new-tokens", NEW_TOKENS, *options),
        )
        tokens = sum(
            cost["tokens_read"] + cost["tokens_written"]
            for phase in report["costs"]
            for role, cost in phase.get("models", {}).items()
            if role != "student"
        )
        return {"run": name, "answers": training_answers(report), "teacher_tokens": tokens}


class StandInTeacher:
    def __init__(self, bench: Bench, port: int = PORT) -> None:
        self.bench, self.port = bench, port
        names = bench.split["train"] + bench.split[bench.part]
        self.known = {name: Photograph(bench.captions[name]) for name in names}

    def answers(self, questions: list[Question]) -> list[str]:
        return [
            self.known[image].answer([*(earlier for earlier, _ in history), text])
            for image, text, history in questions
        ]

    def log(self, name: str) -> pathlib.Path:
        return self.bench.work / f"{name}.requests.jsonl"

    def train(self, name: str, *options: object) -> Result:
        """Previews a run, and then trains its student."""
        bench = self.bench
        preview = bench.work / f"{name}.preview.json"
        with self.serving(name) as url:
            options += ("--teacher", url, "--teacher-price", ",".join(map(str, PRICES)))
            if not preview.exists():
                folder = bench.work / name
                preview.write_text(
                    bench.call("run", "--dir", folder, *options, "--preview", "--json")
                )
            report = bench.train(name, *options)
        requests = read_lines(self.log(name))
        cost = sum(
            PRICES[0] * request["prompt_tokens"] + PRICES[1] * request["completion_tokens"]
            for request in requests
        )
        return {
            "run": name,
            "answers": training_answers(report),
            "requests": len(requests),
            "cost": round(cost / 1e6, 3),
            "previewed_cost": round(read_lines(preview)[-1]["teacher_cost"], 3),
        }

    @contextlib.contextmanager
    def serving(self, name: str) -> Iterator[str]:
        bench = self.bench
        photographs = {bench.images / image: self.known[image] for image in bench.split["train"]}
        with StandIn(photographs, self.log(name)).serving(self.port) as url:
            yield url
