"""Shared code of the peers: options, timing, and output in the format of `comd-dev bench --json`.

A peer does the same work as the corresponding command, in the fastest way that its API offers.
`value` is the median of the runs, after one warm-up run.
"""

import argparse
import json
import resource
import statistics
import time


def options(description):
    parser = argparse.ArgumentParser(description=description)
    parser.add_argument("--threads", type=int, default=1, help="number of compute threads")
    parser.add_argument("--precision", default="f32", help="data type of the matmuls")
    parser.add_argument("--runs", type=int, default=5, help="timed runs")
    return parser


def seconds(work, *arguments):
    start = time.perf_counter()
    work(*arguments)
    return time.perf_counter() - start


def tokens(count, vocabulary, seed):
    """The same token ids as in `comd-dev bench`: deterministic and spread over the vocabulary."""
    return [((i + seed * 7_919) * 40_503 + 12_345) % vocabulary for i in range(count)]


def peak_memory_bytes():
    return resource.getrusage(resource.RUSAGE_SELF).ru_maxrss * 1024


def tell(bench, unit, rates, chosen, version, **more):
    """Prints the result. `version` names the peer, and `more` adds fields."""
    row = {
        "bench": bench,
        "value": statistics.median(rates),
        "unit": unit,
        "low": min(rates),
        "high": max(rates),
        "runs": len(rates),
        "threads": chosen.threads,
        "precision": chosen.precision,
        "peak_memory_bytes": peak_memory_bytes(),
        "version": version,
    }
    print(json.dumps(row | more, sort_keys=True), flush=True)


def measure(bench, unit, amount, chosen, version, work):
    """Times `work` after one warm-up run. Each run processes `amount` units."""
    work()
    rates = [amount / seconds(work) for _ in range(chosen.runs)]
    tell(bench, unit, rates, chosen, version)


def measure_answers(chosen, version, answer):
    """Measures generation throughput, with and without the prefill time.

    `answer(prompts, count)` generates `count` tokens for each prompt. Each run calls it twice,
    first for a single token. The difference between the two times is the decode time.
    """
    seed = 0

    def timed(count):
        nonlocal seed
        prompts = [
            tokens(chosen.prompt, chosen.vocabulary, seed + i + 1) for i in range(chosen.requests)
        ]
        seed += chosen.requests
        return seconds(answer, prompts, count)

    timed(1)
    whole, apart = [], []
    for _ in range(chosen.runs):
        first, all_of_it = timed(1), timed(chosen.generate)
        whole.append(chosen.requests * chosen.generate / all_of_it)
        apart.append(chosen.requests * (chosen.generate - 1) / (all_of_it - first))
    tell(
        "decode", "tok/s", whole, chosen, version,
        generating=statistics.median(apart),
        generating_low=min(apart),
        generating_high=max(apart),
    )  # fmt: skip


def reading_options(description, works=("prefill", "decode")):
    """Options of a peer that benchmarks `prefill` or `decode`."""
    parser = options(description)
    parser.add_argument("work", choices=works)
    parser.add_argument("--model", required=True)
    parser.add_argument("--length", type=int, default=512, help="prompt length for prefill")
    parser.add_argument("--requests", type=int, default=32)
    parser.add_argument("--prompt", type=int, default=128, help="tokens of each request's prompt")
    parser.add_argument("--generate", type=int, default=48, help="tokens for each request")
    parser.add_argument(
        "--check", help="instead of timing, print the greedy continuation of these ids (1,2,3)"
    )
    return parser


def answer_options(description):
    """Options of a peer that benchmarks `answer`."""
    parser = options(description)
    parser.add_argument("--model", required=True)
    parser.add_argument("--prompt", required=True)
    parser.add_argument("--generate", type=int, default=4, help="tokens for each request")
    parser.add_argument("images", nargs="+")
    return parser
