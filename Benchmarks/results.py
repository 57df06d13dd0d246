"""Stores benchmark results as JSON Lines, and renders them as Markdown."""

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


def report(lines):
    """One section for each machine."""
    return "\n".join(part(first, lines) for first in machines(lines))


def throughput(lines):
    """The table of one machine's throughputs and ratios."""
    return table(
        ["workload", "threads", "comd", "peer", "ratio", "target", ""],
        [cells for ours, peers in grouped(lines) for cells in ratio_rows(ours, peers)],
    )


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
        ratios=throughput(here),
        shares=table(
            ["workload", "threads", "utilization", "peak", "target", ""], list(share_rows(groups))
        ),
        memory=table(
            ["workload", "threads", "comd, MiB", "peer, MiB", "ratio", ""],
            list(memory_rows(groups)),
        ),
        tried=table(["workload", "threads", "program", "variant", "one run"], tried_rows(here)),
    )


PART = """## {name}

{facts}

### Throughput

Each figure is the median of the rounds, with its range. A ratio above 1 means that comd is faster.

{ratios}

### CPU utilization

This is six FLOPs per parameter and token, divided by the measured peak of the fastest instruction.

{shares}

### Peak memory

This covers the whole process, including code and libraries.

{memory}

### All variants

{tried}
"""
