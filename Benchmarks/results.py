"""Stores benchmark results as JSON Lines, and renders RESULTS.md from them."""

import json
import pathlib
import statistics
import time

import machine
import rows

# Target fraction of peak FLOP/s for a training step, by precision.
SHARE_AIMS = {"f32": 0.65, "bf16": 0.55}
# The fields that identify a machine.
MACHINE = ("processor", "family", "cores", "memory_gib", "abilities")
# The rows of the table that RESULTS.md begins with.
SUMMARY = [
    *("encoder-answer", "encoder-w8a8", "encoder-bf16", "encoder-train"),
    *("lora-w8a8", "vlm-qwen3-vl-train"),
    *("train-f32-t2", "prefill-qwen-t2", "decode-32-qwen-t2", "dispatch"),
    *("allreduce-2x20-plain", "allreduce-2x20", "allreduce-4x100-plain", "allreduce-4x100"),
]


def line(row, side, variant, tried):
    """An empty record for one side of a row. `variant` is None if no variant works."""
    return {
        "row": row.name,
        "work": row.work,
        "threads": row.threads,
        "processes": row.processes,
        "side": side.name,
        "aim": side.aim,
        "variant": variant,
        "tried": tried,
        "values": [],
        "unit": "",
        "version": "",
        "peak_memory_bytes": 0,
        "peak_gflops": [],
        "share": [],
        "others_seconds": 0,
        "measured": time.strftime("%Y-%m-%d %H:%M", time.gmtime()),
        "comd": machine.comd_version(),
        "machine": machine.description(),
    }


def add(line, one, key):
    """Adds the measurement of one process to a record."""
    line["values"].append(one[key])
    line["unit"] = one["unit"]
    line["version"] = one.get("version", "")
    line["peak_memory_bytes"] = max(line["peak_memory_bytes"], one["peak_memory_bytes"])
    line["others_seconds"] = round(line["others_seconds"] + one["others_seconds"], 1)
    if "cosine" in one:
        line["cosine"] = one["cosine"]
    if one.get("peak_gflops"):
        line["peak_gflops"].append(one["peak_gflops"])
        line["share"].append(one["share"])


def absent(row, file):
    """comd's record for a row that cannot be measured."""
    return line(row, row.sides[0], None, {"everything": f"there is no {pathlib.Path(file).name}"})


def read(path):
    return [json.loads(text) for text in path.read_text().splitlines()] if path.exists() else []


def same_machine(one, other):
    return all(one["machine"][key] == other["machine"][key] for key in MACHINE)


def keep(path, lines, order):
    """Replaces a row's records for this machine. Sorts the rows by `order`, unknown ones last."""

    def is_older(line):
        return any(line["row"] == new["row"] and same_machine(line, new) for new in lines)

    kept = [line for line in read(path) if not is_older(line)] + lines
    kept.sort(key=lambda line: order.index(line["row"]) if line["row"] in order else len(order))
    path.write_text("".join(json.dumps(line, sort_keys=True) + "\n" for line in kept))


def number(value):
    return f"{value:,.0f}" if value >= 100 else f"{value:.3g}"


def spread(values):
    if not values:
        return "–"
    middle, low, high = (number(f(values)) for f in (statistics.median, min, max))
    return middle if len(values) == 1 else f"{middle} ({low}–{high})"


def verdict(met):
    return "met" if met else "**not met**"


def cosine(line):
    return f", cosine {line['cosine']:.5f}" if "cosine" in line else ""


def ratio_rows(ours, peers):
    """Table rows that compare comd's throughput with each peer's."""
    for peer in peers:
        cells = [ours["work"], str(ours["threads"])]
        cells += [f"{spread(ours['values'])} {ours['unit']}, {ours['variant']}{cosine(ours)}"]
        cells += [f"{peer['side']}, {peer['variant']}: {spread(peer['values'])}{cosine(peer)}"]
        if ours["values"] and peer["values"]:
            ratio = statistics.median(ours["values"]) / statistics.median(peer["values"])
            pairs = [mine / its for mine, its in zip(ours["values"], peer["values"], strict=False)]
            cells += [f"{ratio:.2f} ({min(pairs):.2f}–{max(pairs):.2f})", f"≥ {peer['aim']}"]
            cells += [verdict(ratio >= peer["aim"])]
        else:
            cells += ["–", f"≥ {peer['aim']}", "not measured"]
        yield cells


def table(head, body):
    lines = ["| " + " | ".join(cells) + " |" for cells in [head, ["---"] * len(head), *body]]
    return "\n".join(lines)


def grouped(lines):
    """Yields comd's record and the peers' records for each row."""
    for name in dict.fromkeys(line["row"] for line in lines):
        here = [line for line in lines if line["row"] == name]
        ours = next(line for line in here if line["side"] == rows.OURS)
        yield ours, [line for line in here if line["side"] != rows.OURS]


def share_rows(groups):
    for ours, _ in groups:
        precision = ours["row"].split("-")[1] if ours["row"].startswith("train") else ""
        if precision in SHARE_AIMS and ours["share"]:
            share, aim = statistics.median(ours["share"]), SHARE_AIMS[precision]
            yield [
                ours["work"], str(ours["threads"]), f"{share:.0%}",
                f"{spread(ours['peak_gflops'])} GFLOP/s", f"≥ {aim:.0%}", verdict(share >= aim),
            ]  # fmt: skip


def memory_rows(groups):
    for ours, peers in groups:
        for peer in peers:
            if ours.get("processes", 1) == 1 and ours["values"] and peer["values"]:
                mine, its = ours["peak_memory_bytes"], peer["peak_memory_bytes"]
                yield [
                    ours["work"],
                    str(ours["threads"]),
                    f"{mine >> 20:,}",
                    f"{peer['side']}, {peer['variant']}: {its >> 20:,}",
                    f"{mine / its:.2f}",
                    verdict(mine <= its),
                ]


def tried_rows(lines):
    for one in lines:
        for variant, came in one["tried"].items():
            words = came.replace("|", "/")[:120] if isinstance(came, str) else number(came)
            yield [one["work"], str(one["threads"]), one["side"], variant, words]


def machines(lines):
    """The first record of each machine."""
    firsts = []
    for line in lines:
        if not any(same_machine(line, first) for first in firsts):
            firsts.append(line)
    return firsts


def ratios_to_fastest_peers(measured):
    """For each machine, comd's ratio to the fastest peer there, and that peer's name."""
    for first in machines(measured):
        here = [line for line in measured if same_machine(line, first)]
        speeds = {line["side"]: statistics.median(line["values"]) for line in here}
        peers = [side for side in speeds if not side.startswith(rows.OURS)]
        if rows.OURS in speeds and peers:
            peer = max(peers, key=speeds.get)
            yield speeds[rows.OURS] / speeds[peer], peer


def ratio_range(found):
    if not found:
        return "–"
    ratios = [ratio for ratio, _ in found]
    ends = dict.fromkeys(f"{end(ratios):.2f}" for end in (min, max))
    return "–".join(ends) + (f" ({len(found)} machines)" if len(found) > 1 else "")


def summary_rows(lines, names, version):
    """For each row, comd's ratio to the fastest peer, in `version` and in all earlier ones."""
    for name in names:
        measured = [line for line in lines if line["row"] == name and line["values"]]
        current = [line for line in measured if line.get("comd") == version]
        earlier = [line for line in measured if line.get("comd") != version]
        now, before = (list(ratios_to_fastest_peers(each)) for each in (current, earlier))
        if now or before:
            peers = ", ".join(sorted({peer for _, peer in now or before}))
            ratio = f"**{ratio_range(now)}**" if now else "–"
            yield [measured[0]["work"], peers, ratio, ratio_range(before), f"`{name}`"]


def write(source, target, titles):
    """Renders one section per machine, newest first. `titles` maps row names to descriptions."""
    records = [line | {"work": titles.get(line["row"], line["work"])} for line in read(source)]
    lines = sorted(records, key=lambda line: line["measured"], reverse=True)
    version = lines[0]["comd"]
    head = ["workload", "fastest peer", f"comd {version}", "earlier versions", "row"]
    parts = "\n".join(part(first, records) for first in machines(lines))
    rest = [name for name in titles if name not in SUMMARY]
    summary, others = (
        table(head, summary_rows(lines, names, version)) for names in (SUMMARY, rest)
    )
    target.write_text(PAGE.format(summary=summary, others=others, parts=parts))


def part(first, lines):
    """The section for the machine of the record `first`."""
    newest = first["machine"]
    here = [line for line in lines if same_machine(line, first)]
    groups = list(grouped(here))
    versions = sorted({line["version"] for line in here if line["version"]})
    seconds = sum(line["others_seconds"] for line in here)
    lacking = [name for name in machine.ABILITIES if name not in newest["abilities"]]
    commits = sorted({line["machine"]["commit"] for line in here})
    facts = [
        f"{newest['processor']} ({newest['family']}), {newest['cores']} cores, "
        f"{newest['memory_gib']} GiB, {newest['system']}",
        f"CPU features: {', '.join(newest['abilities'])}; missing: {', '.join(lacking)}",
        f"{newest['compiler']}; comd at {', '.join(commits)}",
        "; ".join(versions),
        f"measured {min(line['measured'] for line in here)} to "
        f"{max(line['measured'] for line in here)} UTC; other processes used {seconds:.0f} s "
        "of CPU time meanwhile",
    ]
    matrix = any(name.startswith("amx") for name in newest["abilities"])
    return PART.format(
        name=f"{newest['processor']} ({newest['family']}) {'with' if matrix else 'without'} AMX",
        facts="\n".join(f"- {fact}" for fact in facts),
        ratios=table(
            ["workload", "threads", "comd", "peer", "ratio", "target", ""],
            [cells for ours, peers in groups for cells in ratio_rows(ours, peers)],
        ),
        shares=table(
            ["workload", "threads", "utilization", "peak", "target", ""], list(share_rows(groups))
        ),
        memory=table(
            ["workload", "threads", "comd, MiB", "peer, MiB", "ratio", ""],
            list(memory_rows(groups)),
        ),
        tried=table(["workload", "threads", "program", "variant", "one run"], tried_rows(here)),
    )


PAGE = """# Benchmarks: comd and its peers

{summary}

Each figure is comd's throughput divided by that of the fastest peer, on two cores, so a ratio above
1 means that comd is faster. A range is over several machines, and the sections below have each
machine's throughputs with their spread. **Ratios depend on the CPU, and the two columns are from
different machines**, so they do not show how comd has changed. A CPU with and without AMX counts as
two machines. `make bench ROWS=NAME` repeats a row on yours. In a name, `-t1` means one thread.

## The other rows

{others}

## Method

Generated by `make bench` (Benchmarks/run.py) from results.jsonl. The programs alternate on the same
cores, one process at a time, and each warms up before it is timed. Throughput is the median of the
rounds, with the minimum and maximum in parentheses; ratios show their range over the rounds. Each
program's fastest variant is measured.

Both sides do the same work:

- Training is a forward and backward pass without an optimizer step. PyTorch's bf16 is either bf16
  weights or autocast; both are emulated on CPUs without bf16.
- In `w8a8`, comd multiplies by the frozen weights in 8 bits, so
  [its gradient is less exact](../docs/training.md#train-in-8-bits) than the peer's. The vision
  encoder of `vlm-qwen3-vl-train` then stays in f32.
- The target of `encoder-train` is 1.5 on CPUs with bf16, otherwise 1.2.
- Prefill computes logits only for the last token.
- Decode excludes the prefill time, which both sides measure by generating a single token.
- The vision tower stops at the layer that LLaVA uses.
- SmolVLM-256M's vision encoder has its real weights, and includes the projector. "Cosine" compares
  its image tokens with those of the same program in f32. OpenVINO's int8 is calibrated by NNCF.
  llama.cpp encodes each image twice for a single-tile SmolVLM.
- llama.cpp loads the same GGUF file, and CTranslate2 the same weights, dequantized and converted.
  Qwen2.5's shape has random weights, quantized by llama.cpp; the measurements of 2026 used those of
  Qwen2.5-Coder-0.5B-Instruct.
- Complete VLMs have random weights, which llama.cpp loads as Q8_0. Their throughput counts text
  tokens only, but the time includes the image. PyPI's build of llama.cpp's server uses at most
  AVX2.

CPU utilization is six FLOPs per parameter and token, divided by the peak FLOP/s of the fastest
instruction for the data type on all threads, which the same process measures. For bf16 that is AMX,
or VDPBF16PS on AMD, and otherwise f32 multiply-add. Peak memory covers the whole process, including
code and libraries, and the target is at most the peer's. It is not reported for multi-process
workloads. Each variant is run once to select the fastest; that run is not part of the results.

{parts}"""

PART = """## {name}

{facts}

### Throughput

{ratios}

### CPU utilization

{shares}

### Peak memory

{memory}

### All variants

{tried}
"""
