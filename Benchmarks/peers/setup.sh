#!/usr/bin/env bash
# Creates .build/peers, the virtual environment for the peers, unless $COMD_PYTHON is set. Compiling
# llama.cpp for this CPU takes several minutes. It uses Swift's clang, because gcc 12's AMX code
# crashes with an illegal instruction. Set PIP_EXTRA_INDEX_URL to PyTorch's CPU-only index for a
# smaller download.
set -euo pipefail
cd "$(dirname "$0")/../.."
if [ -n "${COMD_PYTHON:-}" ]; then
  echo "peers: $COMD_PYTHON"
  exit 0
fi
peers=.build/peers
if cmp -s Benchmarks/peers/requirements.txt "$peers/requirements.txt"; then exit 0; fi
python3 -m venv "$peers"
CC=clang CXX=clang++ CMAKE_ARGS="-DGGML_NATIVE=ON -DLLAVA_BUILD=OFF" "$peers/bin/pip" install --quiet \
  --no-binary llama-cpp-python -r Benchmarks/peers/requirements.txt
cp Benchmarks/peers/requirements.txt "$peers/requirements.txt"
