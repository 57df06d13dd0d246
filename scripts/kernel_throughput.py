#!/usr/bin/env python3
"""Estimates with llvm-mca how close the NEON matmul kernels come to a processor's peak.

It compiles the kernels for arm64, takes the innermost loop of each full register tile, and lets
llvm-mca simulate that loop. The peak is the simulated rate of independent multiply-adds alone.
llvm-mca assumes that every load hits the L1 cache, so this is an upper bound and not a measurement.

It needs arm64's C headers, and LLVM 17 or later: earlier versions have no model of Neoverse N1.
`scripts/arm64-root.sh scripts/kernel_throughput.py` runs it where both are installed.
"""

import argparse
import re
import subprocess
import sys
from pathlib import Path

KERNELS = Path(__file__).resolve().parents[1] / "Sources/Engine/CKernels"
# The function of each matmul's largest tile, its multiply-add, and that instruction's operands.
TILES = {
    "f32": ("tile_8_2", "fmla", "v{}.4s, v30.4s, v31.s[0]"),
    "w8a8": ("w8a8_tile_8", "sdot", "v{}.4s, v30.16b, v31.4b[0]"),
}
REQUIRED_SHARE = 0.7
ITERATIONS = 200


def assembly():
    flags = ["--target=aarch64-linux-gnu", "-O3", "-ffp-contract=off"]
    source = KERNELS / "neon_dotprod.c"
    command = ["clang", *flags, "-I", KERNELS / "include", "-S", source, "-o", "-"]
    return subprocess.check_output(command, text=True)


def busiest_loop(code, function, multiply):
    """Returns the instructions of the function's branch-free loop with the most multiply-adds."""
    body = re.search(rf"(?ms)^{function}:.*?^\.Lfunc_end", code).group()
    loops = []
    for label, block in re.findall(r"(?ms)^(\.LBB\w+):(.*?)(?=^\.L)", body):
        lines = [line.split("//")[0].strip() for line in block.splitlines()]
        instructions = [line for line in lines if line and not line.startswith(".")]
        ends = [place for place, line in enumerate(instructions) if line.endswith(label)]
        if ends:
            loops.append(instructions[: ends[0] + 1])
    return max(loops, key=lambda loop: count(loop, multiply))


def count(instructions, name):
    return sum(line.startswith(name) for line in instructions)


def cycles(instructions, cpu):
    """Returns the simulated cycles of one iteration."""
    command = ["llvm-mca", "-mtriple=aarch64", f"-mcpu={cpu}", f"-iterations={ITERATIONS}"]
    report = subprocess.check_output(command, input="\n".join(instructions), text=True)
    return int(re.search(r"Total Cycles:\s+(\d+)", report)[1]) / ITERATIONS


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--cpu", default="neoverse-n1", help="as llvm-mca names it")
    arguments = parser.parse_args()
    code = assembly()
    shares = []
    for name, (function, multiply, operands) in TILES.items():
        loop = busiest_loop(code, function, multiply)
        independent = [f"{multiply} {operands.format(register)}" for register in range(24)]
        peak = len(independent) / cycles(independent, arguments.cpu)
        loop_cycles = cycles(loop, arguments.cpu)
        shares.append(count(loop, multiply) / loop_cycles / peak)
        print(
            f"{name}: {count(loop, multiply)} {multiply} in {len(loop)} instructions and "
            f"{loop_cycles:.1f} cycles, {shares[-1]:.0%} of the peak of {peak:.1f} a cycle "
            f"on {arguments.cpu}"
        )
    if min(shares) < REQUIRED_SHARE:
        sys.exit(f"a kernel is below {REQUIRED_SHARE:.0%} of the peak")


if __name__ == "__main__":
    main()
