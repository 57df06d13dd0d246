#!/usr/bin/env python3
"""Measures how fast a new worker downloads a model from three peers over a throttled link.

usage: blobs.py --comd FILE [--mib 512] [--mbit 400] [--rounds 3]

Requires root and iproute2 with tc's tbf. Starts a run on Shapes whose teacher's weights are padded
by --mib MiB, with one network namespace per node. Workers 1 to 3 fetch the teacher concurrently.
Then worker 4 joins over a link of --mbit Mbit/s. The baseline is the throughput of a plain TCP
connection over the same link in the same round.
"""

import argparse
import json
import os
import pathlib
import re
import shutil
import statistics
import subprocess
import sys
import tempfile

TOP = pathlib.Path(__file__).resolve().parent.parent
sys.path.insert(0, str(TOP / "scripts"))
import chaos  # noqa: E402
import launcher  # noqa: E402

MEMBERS = 3
NEWCOMER = MEMBERS + 1
DONE = re.compile(r"blob \w+: (\d+) of \1 MiB, (\d+) MiB/s: (.*)")

SENDER = """
import socket, sys
server = socket.create_server(("0.0.0.0", 7800))
print("ready", flush=True)
peer, _ = server.accept()
left, block = int(sys.argv[1]), bytes(1 << 20)
while left:
    left -= peer.send(block[:left])
"""
RECEIVER = """
import socket, sys, time
peer = socket.create_connection((sys.argv[1], 7800))
begun, count = time.monotonic(), 0
while block := peer.recv(1 << 20):
    count += len(block)
print(count / (time.monotonic() - begun))
"""


def in_node(network, node, *words):
    return [*network.inside(node), *words]


def link_rate(network, mib):
    """Throughput of a plain TCP connection from node 1 to the new worker, in bytes/s."""
    sender = subprocess.Popen(
        in_node(network, 1, sys.executable, "-c", SENDER, str(mib << 20)),
        stdout=subprocess.PIPE,
        text=True,
    )
    sender.stdout.readline()
    rate = subprocess.check_output(
        in_node(network, NEWCOMER, sys.executable, "-c", RECEIVER, network.address(1)), text=True
    )
    sender.wait()
    return float(rate)


def sent_bytes(network, node):
    """Bytes that a node has sent over its link."""
    return int(
        subprocess.check_output(
            in_node(network, node, "cat", "/sys/class/net/eth0/statistics/tx_bytes")
        )
    )


def teacher(folder, mib):
    """Copies the Shapes teacher, and pads its weights with an unused tensor of `mib` MiB."""
    shutil.copytree(TOP / "Models/shapes/teacher", folder)
    content = (folder / "model.safetensors").read_bytes()
    start = 8 + int.from_bytes(content[:8], "little")
    header, size = json.loads(content[8:start]), len(content) - start
    offsets = [size, size + (mib << 20)]
    header["ballast"] = {"dtype": "F32", "shape": [mib << 18], "data_offsets": offsets}
    text = json.dumps(header).encode()
    text += b" " * (-len(text) % 8)
    with open(folder / "model.safetensors", "wb") as file:
        file.write(len(text).to_bytes(8, "little") + text + content[start:])
        for _ in range(mib):
            file.write(os.urandom(1 << 20))


def configure(run, network, mib):
    teacher(run.folder / "teacher", mib)
    data = run.folder / "data"
    launcher.sample_shapes(run.comd, data, count=1000, questions=6, captions=20, evaluation=4)
    replacements = {"../../Models/shapes/teacher": str(run.folder / "teacher")}
    text = launcher.shapes_config(data, chaos.ALL_INTERFACES, replacements)
    run.config.write_text(re.sub(r"\n( *captions|pretrain): .*", "", text))
    run.init(NEWCOMER, network.address(0))


def fetched(run, node):
    """Waits until a worker has the large blob, and returns its MiB, MiB/s and sources."""
    name = f"w{node}"
    found = run.wait_until("the model", lambda: DONE.search(run.log(name)), 300, name)
    return int(found[1]), int(found[2]), found[3]


def one_round(folder, network, options):
    run = launcher.Run(options.comd, folder)
    configure(run, network, options.mib)
    try:
        run.start_coordinator(prefix=in_node(network, 0, "nice"))
        before = sent_bytes(network, 0)
        for node in range(1, NEWCOMER):
            run.start_worker(f"w{node}", prefix=in_node(network, node, "nice"))
        for node in range(1, NEWCOMER):
            print(f"  w{node}: {fetched(run, node)}", flush=True)
        copies = (sent_bytes(network, 0) - before) / (options.mib << 20)
        tbf = ["tbf", "rate", f"{options.mbit}mbit", "burst", "256kb", "latency", "100ms"]
        launcher.call(
            "tc", "-n", network.hub, "qdisc", "add", "dev", f"port{NEWCOMER}", "root", *tbf
        )
        rate = link_rate(network, max(32, options.mib // 8)) / 1048576
        before = sent_bytes(network, 0)
        run.start_worker(f"w{NEWCOMER}", prefix=in_node(network, NEWCOMER, "nice"))
        mib, got, origins = fetched(run, NEWCOMER)
        own = (sent_bytes(network, 0) - before) / 1048576
        print(
            f"  w{NEWCOMER}: {mib} MiB at {got} MiB/s ({origins}); the link: {rate:.1f} MiB/s; "
            f"the coordinator sent {own:.1f} MiB meanwhile, and {copies:.2f} copies to the three "
            "before",
            flush=True,
        )
        return got / rate
    finally:
        run.stop()
        launcher.call(
            "tc", "-n", network.hub, "qdisc", "del", "dev", f"port{NEWCOMER}", "root", check=False
        )


def main():
    parser = argparse.ArgumentParser(description=__doc__.split("\n")[0])
    parser.add_argument("--comd", required=True)
    parser.add_argument("--mib", type=int, default=512)
    parser.add_argument("--mbit", type=int, default=400)
    parser.add_argument("--rounds", type=int, default=3)
    options = parser.parse_args()
    options.comd = str(pathlib.Path(options.comd).resolve())
    network = chaos.Network(NEWCOMER + 1)
    place = pathlib.Path(tempfile.mkdtemp(prefix="comd-blobs-"))
    shares = []
    try:
        network.open()
        for number in range(options.rounds):
            print(f"round {number + 1}", flush=True)
            folder = place / str(number)
            folder.mkdir()
            shares.append(one_round(folder, network, options))
            shutil.rmtree(folder)
    finally:
        network.close()
        shutil.rmtree(place, ignore_errors=True)
    print(
        f"fraction of plain TCP throughput: {statistics.median(shares):.2f} "
        f"({min(shares):.2f}-{max(shares):.2f}), {len(shares)} rounds"
    )


if __name__ == "__main__":
    main()
