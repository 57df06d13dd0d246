#!/usr/bin/env python3
"""LoRA adapters for the models of make_golden.py, made and evaluated by peft in f32.

usage: python make_peft.py            writes adapters/CASE/ beside itself
       python make_peft.py COMD       checks that peft loads the adapters that COMD exports

Needs the packages of make_golden.py, and peft. Each adapters/CASE/ has adapter_config.json and
adapter_model.safetensors as peft saved them, and golden.safetensors:
  logits (4, V)      of the last positions of the base model's golden sample, without merging
Its metadata records the package versions.
"""

import os
import shutil
import subprocess
import sys
import tempfile

import peft
import torch
import transformers
from safetensors.torch import load_file, save_file

import processors

HERE = os.path.dirname(os.path.abspath(__file__))
VERSIONS = {
    "torch": torch.__version__,
    "transformers": transformers.__version__,
    "peft": peft.__version__,
    "generator": "make_peft.py",
}


def like_a_run(*projector):
    """What a run trains: LoRA in the language model, and the whole projector."""
    targets = r"model\.(language_model\.|text_model\.)?layers.*(q|v|down)_proj"
    return dict(target_modules=targets, modules_to_save=list(projector) or None)


# Each is named after its base model; a variant of LoRA follows a plus sign.
CASES = {
    "qwen3": like_a_run(),
    "llava-clip": like_a_run("multi_modal_projector"),
    "smolvlm": like_a_run("connector"),
    "gemma3-vision": like_a_run("multi_modal_projector"),
    "internvl": like_a_run("multi_modal_projector"),
    "qwen3-vl": like_a_run("merger", "deepstack_merger_list.0", "deepstack_merger_list.1"),
    "llama-bias+patterns": dict(
        target_modules=["q_proj", "v_proj", "up_proj"],
        use_rslora=True,
        bias="all",
        rank_pattern={"v_proj": 3},
        alpha_pattern={"^model.layers.0.mlp.up_proj": 1, "layers.1.self_attn.q_proj": 7},
    ),
    "gemma3+embedding": dict(target_modules=["embed_tokens", "o_proj"]),
    "gemma3+head": dict(target_modules=["lm_head"]),
    "smolvlm+dora": dict(target_modules="all-linear", use_dora=True),
    "llava-clip+tower": dict(target_modules=["patch_embedding", "fc1", "linear_2", "k_proj"]),
}


def load(folder):
    name = transformers.AutoConfig.from_pretrained(folder).architectures[0]
    return getattr(transformers, name).from_pretrained(folder, dtype=torch.float32).eval()


def logits(model, base):
    if base in processors.CASES:
        inputs = processors.encode(processors.CASES[base]()[1], **processors.SAMPLE)
    else:
        golden = load_file(os.path.join(HERE, base, "golden.safetensors"))
        inputs = {"input_ids": golden["input_ids"].long()[None]}
        inputs |= {key: golden[key] for key in ["pixel_values"] if key in golden}
        inputs |= {key: golden[key].long() for key in ["image_sizes"] if key in golden}
    with torch.no_grad():
        return model(**inputs).logits[0, -4:].contiguous()


def perturb(parameters):
    with torch.no_grad():
        for parameter in parameters:
            parameter += 0.1 * torch.randn_like(parameter)


def make(case, options):
    base, folder = case.partition("+")[0], os.path.join(HERE, "adapters", case)
    torch.manual_seed(1)
    model = peft.get_peft_model(load(base), peft.LoraConfig(r=2, lora_alpha=3, **options)).eval()
    perturb(p for p in model.parameters() if p.requires_grad)
    shutil.rmtree(folder, ignore_errors=True)
    model.save_pretrained(folder)
    os.remove(os.path.join(folder, "README.md"))
    golden = {"logits": logits(model, base)}
    save_file(golden, os.path.join(folder, "golden.safetensors"), metadata=VERSIONS)


def check(comd, base, scratch):
    """Merges two adapters in turn, as two iterations do, and has comd export their sum."""
    student = load(base)
    for _ in range(2):
        model = peft.get_peft_model(student, peft.LoraConfig(r=2, **like_a_run()))
        perturb(p for p in model.parameters() if p.requires_grad)
        student = model.merge_and_unload().eval()
    projector = ("projector", "connector", "merger", "image_newline")
    perturb(p for name, p in student.named_parameters() if any(w in name for w in projector))
    merged, adapter = f"{scratch}/{base}", f"{scratch}/{base}-adapter"
    student.save_pretrained(merged)
    command = [comd, "model", "convert", merged, "--to", "peft", "--base", base, "--out", adapter]
    subprocess.run(command, check=True)
    found = logits(peft.PeftModel.from_pretrained(load(base), adapter).eval(), base)
    expected = logits(student, base)
    difference = (found - expected).abs().max() / expected.abs().max()
    print(f"{base}: largest relative difference {difference:.1e}")
    return difference < 1e-4


torch.set_num_threads(1)
programs = [os.path.abspath(path) for path in sys.argv[1:]]
os.chdir(HERE)
if programs:
    with tempfile.TemporaryDirectory() as scratch:
        bases = [case for case in CASES if "+" not in case] + ["llava-next"]
        passed = [check(programs[0], base, scratch) for base in bases]
    sys.exit(0 if all(passed) else 1)
for case, options in CASES.items():
    make(case, options)
