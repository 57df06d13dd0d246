"""One worker of fault-tolerant data-parallel training with torchft and gloo.

Benchmarks/fault_tolerance.py starts it, and reads the events that it prints as JSON lines.

Each worker is a replica group of one process, with torchft's defaults of an asynchronous quorum and
a dynamic world size. As with torchft's own sampler, a worker has a fixed shard of the data, and the
others train without that shard while the worker is down.

The loop calls Manager.allreduce instead of using torchft.DistributedDataParallel. In torchft 0.2.0,
that wrapper fails an assertion when gloo reports a dead peer, which crashes all surviving workers.
No overlap with the backward pass is lost, because the wrapper also waits for each all-reduce.
"""

import argparse
import datetime
import hashlib
import json
import math
import pathlib
import signal
import time

import safetensors.torch
import torch
import torch._dynamo  # The optimizer would import it later, where it would not count as an import.
import torchft

import small_llama

HOST = "127.0.0.1"


def report(event, **facts):
    line = json.dumps({"event": event, "time": time.time(), **facts})
    # torchft's threads log to the same file, so start a new line and write it all at once.
    print(f"\n{line}\n", end="", flush=True)


def make_manager(options, group, store, model, adamw):
    def load_state(state):
        model.load_state_dict(state["model"])
        adamw.load_state_dict(state["optimizer"])

    return torchft.Manager(
        pg=group,
        state_dict=lambda: {"model": model.state_dict(), "optimizer": adamw.state_dict()},
        load_state_dict=load_state,
        min_replica_size=2,
        replica_id=f"shard_{options.shard}",
        rank=0,
        world_size=1,
        hostname=HOST,
        store_addr=HOST,
        store_port=store.port,
        lighthouse_addr=options.lighthouse,
        timeout=datetime.timedelta(seconds=10),
        init_sync=False,  # All workers load the same initial weights.
    )


def flatten_gradients(model):
    """Makes all gradients views of one vector, so that a step needs only one all-reduce."""
    sizes = [parameter.numel() for parameter in model.parameters()]
    gradients = torch.zeros(sum(sizes))
    for parameter, part in zip(model.parameters(), gradients.split(sizes), strict=True):
        parameter.grad = part.view_as(parameter)
    return gradients


def train(options, manager, group, model, adamw):
    def clip_and_schedule(*_):
        # This runs after the commit, when a recovering worker also knows the step's number.
        torch.nn.utils.clip_grad_norm_(model.parameters(), 1.0, foreach=True)
        angle = math.pi * (manager.current_step() - 1) / options.steps
        adamw.param_groups[0]["lr"] = options.learning_rate * (1 + math.cos(angle)) / 2

    adamw.register_step_pre_hook(clip_and_schedule)
    optimizer = torchft.Optimizer(manager, adamw)
    gradients = flatten_gradients(model)
    batch = torch.tensor(json.loads((options.workload / "tokens.json").read_text()))
    tokens = batch.chunk(options.shards)[options.shard]

    report("ready")
    while not options.start_file.exists():
        time.sleep(0.01)
    while manager.current_step() < options.steps:
        optimizer.zero_grad(set_to_none=False)
        started = time.time()
        loss = model(tokens)
        loss.backward()
        computed = time.time()
        manager.allreduce(gradients).wait()
        step = manager.current_step()
        optimizer.step()
        if manager.current_step() == step:
            report("failed", step=step)
            # Only the dead worker's neighbors in gloo's ring get an error. Closing their
            # connections passes it on, so that the other workers need not wait for the timeout.
            group.abort()
        elif manager.is_participating():
            report(
                "committed",
                step=step,
                tokens=tokens.numel() * manager.num_participants(),
                loss=loss.item(),
                computing=[started, computed],
            )


def main():
    report("imported", cpu_seconds=time.process_time())
    parser = argparse.ArgumentParser(description=__doc__)
    add = parser.add_argument
    add("--workload", type=pathlib.Path, required=True, help="a folder from small_llama.py")
    add("--start-file", type=pathlib.Path, required=True, help="training waits until it exists")
    add("--lighthouse", required=True, help="the URL of torchft's coordinator")
    add("--shard", type=int, required=True, help="this worker's part of the batch, from 0")
    add("--shards", type=int, required=True)
    add("--steps", type=int, required=True)
    add("--learning-rate", type=float, required=True)
    add("--timeout-ms", type=int, required=True, help="gloo's timeout")
    options = parser.parse_args()

    torch.set_num_threads(1)
    model = small_llama.Llama()
    model.load_state_dict(safetensors.torch.load_file(options.workload / "model/model.safetensors"))
    adamw = torch.optim.AdamW(model.parameters(), weight_decay=0, fused=True)
    # torchrun would provide this store, but it would import PyTorch a second time.
    store = torch.distributed.TCPStore(HOST, 0, is_master=True, wait_for_workers=False)
    group = torchft.ProcessGroupGloo(timeout=datetime.timedelta(milliseconds=options.timeout_ms))
    manager = make_manager(options, group, store, model, adamw)
    train(options, manager, group, model, adamw)
    weights = safetensors.torch.save(model.state_dict())
    report("finished", weights=hashlib.sha256(weights).hexdigest())
    signal.pause()  # Exiting would look like a failure to workers that are still in the last step.


if __name__ == "__main__":
    main()
