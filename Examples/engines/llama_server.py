#!/usr/bin/env python3
"""llama.cpp's server from a Python package, for machines without `llama-server`.

usage: llama_server.py GGUF --port PORT          needs `pip install xllamacpp`
"""

import argparse
import os
import signal

import xllamacpp

parser = argparse.ArgumentParser()
parser.add_argument("model")
parser.add_argument("--port", type=int, required=True)
chosen = parser.parse_args()
settings = xllamacpp.CommonParams()
settings.model.path = chosen.model
settings.port = chosen.port
# Concurrent requests, and the context length that they share.
settings.n_parallel, settings.n_ctx = 4, 16384
# Half of the CPUs are usually hyperthreads, and llama.cpp's threads busy-wait on them.
settings.cpuparams.n_threads = settings.cpuparams_batch.n_threads = max(1, os.cpu_count() // 2)
server = xllamacpp.Server(settings)
print(f"listening at {server.listening_address}", flush=True)
signal.pause()
