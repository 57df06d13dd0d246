"""Runs a script with FSDP on CPUs, where accelerate would silently fall back to DDP.

usage: torchrun ... fsdp_on_cpus.py RECORDS SCRIPT [ARGUMENT...]

Each rank appends a line to the file RECORDS when it begins to train.
"""

import json
import os
import runpy
import sys

import accelerate
import transformers
from torch.distributed.tensor import DTensor

initialize = accelerate.state.AcceleratorState.__init__


def initialize_with_fsdp(state, *arguments, fsdp_plugin=None, **keywords):
    initialize(state, *arguments, fsdp_plugin=fsdp_plugin, **keywords)
    if fsdp_plugin is not None:
        state.distributed_type = accelerate.DistributedType.FSDP
        accelerate.PartialState._shared_state["distributed_type"] = state.distributed_type
        state.fsdp_plugin = fsdp_plugin


class Recorder(transformers.TrainerCallback):
    def on_train_begin(self, args, state, control, model, **_):
        is_sharded = all(isinstance(value, DTensor) for value in model.parameters())
        line = {"process": os.getpid(), "step": state.global_step, "is_sharded": is_sharded}
        with open(records, "a") as file:
            print(json.dumps(line), file=file)


if __name__ == "__main__":
    records, *sys.argv = sys.argv[1:]
    accelerate.state.AcceleratorState.__init__ = initialize_with_fsdp
    transformers.trainer.DEFAULT_CALLBACKS.append(Recorder)
    runpy.run_path(sys.argv[0], run_name="__main__")
