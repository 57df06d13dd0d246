"""Damage to a model folder."""

import json
import struct

from damages.world import MODELS, kind, leaves

# Weights.


def pick_tensor(world):
    file = world.pick("weights")
    tensors = world.tensors(file)
    return file, tensors, world.random.choice(sorted(tensors))


@kind
def tensor_missing(world):
    """the weights lack a tensor"""
    file, tensors, name = pick_tensor(world)
    del tensors[name]
    return world.write_tensors(file, tensors, place=name, expected="told", words=(name,))


@kind
def tensor_renamed(world):
    """a tensor's name has a `module.` prefix"""
    file, tensors, name = pick_tensor(world)
    tensors = {"module." + key if key == name else key: value for key, value in tensors.items()}
    return world.write_tensors(file, tensors, place=name, expected="told", words=(name,))


@kind
def tensor_shape(world):
    """a tensor has the wrong shape"""
    file, tensors, name = pick_tensor(world)
    kind, shape, values = tensors[name]
    row = len(values) // shape[0]
    rows = world.random.choice([0, 1, shape[0] - 1, shape[0] + 1, 2 * shape[0]])
    if rows == shape[0]:
        rows += 1
    tensors[name] = [kind, [rows, *shape[1:]], (values * 2 + values)[: rows * row]]
    return world.write_tensors(
        file, tensors, place=f"{name}: {rows} rows", expected="told", words=(name,)
    )


@kind
def not_finite(world):
    """a weight is NaN or infinite"""
    file, tensors, name = pick_tensor(world)
    kind, _shape, values = tensors[name]
    value = struct.pack("<f", world.random.choice([float("nan"), float("inf"), float("-inf")]))
    value = value[2:] if kind == "BF16" else value
    place = world.random.randrange(len(values) // len(value)) * len(value)
    tensors[name][2] = values[:place] + value + values[place + len(value) :]
    return world.write_tensors(file, tensors, place=name, expected="told", words=(name,))


@kind
def tensor_header(world):
    """a tensor's safetensors header entry is invalid"""
    file, tensors, name = pick_tensor(world)
    field, value = world.random.choice([
        ("dtype", "I32"), ("dtype", "F64"), ("dtype", "Q4_K"), ("dtype", 5), ("shape", [-1, -1]),
        ("shape", [2**40, 2**40]), ("shape", "all"), ("data_offsets", [0, 2**63]),
        ("data_offsets", [-8, 8]), ("data_offsets", [64, 0]), ("data_offsets", []),
    ])  # fmt: skip
    return world.write_tensors(
        file, tensors, lambda header: header[name].update({field: value}),
        place=f"{name}: {field} {value}", expected="told", words=(name,))  # fmt: skip


@kind
def header_length(world):
    """the safetensors header length is invalid"""
    file = world.pick("weights")
    length = world.random.choice([0, 1, 2**20, 2**31, 2**63 - 1, 2**63, 2**64 - 1])
    content = struct.pack("<Q", length) + world.read(file)[8:]
    return world.write(file, content, f"{length} bytes", "told")


def shard(world, model):
    """Splits a model's weights into two shards, and returns the weight map."""
    tensors = world.tensors(f"{model}/model.safetensors")
    world.path(f"{model}/model.safetensors").unlink()
    names = sorted(tensors)
    index = {}
    for number, part in enumerate([names[::2], names[1::2]], 1):
        file = f"model-{number:05}-of-00002.safetensors"
        world.write_tensors(f"{model}/{file}", {name: tensors[name] for name in part})
        index |= dict.fromkeys(part, file)
    return index


def write_index(world, model, index):
    text = json.dumps({"metadata": {}, "weight_map": index})
    world.write(f"{model}/model.safetensors.index.json", text.encode())


@kind
def shards(world):
    """the weights are sharded, like those of large models"""
    model = world.random.choice(MODELS)
    write_index(world, model, shard(world, model))
    return world.damage(f"{model}/model.safetensors", expected="same")


@kind
def shard_missing(world):
    """a shard of the weights is missing"""
    model = world.random.choice(MODELS)
    index = shard(world, model)
    write_index(world, model, index)
    file = f"{model}/{world.random.choice(sorted(set(index.values())))}"
    world.path(file).unlink()
    return world.damage(file, expected="told")


@kind
def wrong_index(world):
    """the index maps a tensor to the wrong shard"""
    model = world.random.choice(MODELS)
    index = shard(world, model)
    name = world.random.choice(sorted(index))
    others = [*set(index.values()) - {index[name]}, "gone.safetensors", "../../etc/passwd", 5]
    index[name] = world.random.choice(others)
    write_index(world, model, index)
    return world.damage(
        f"{model}/model.safetensors.index.json",
        f"{name}: {index[name]}",
        "told",
        words=(name, str(index[name])),
    )


# Config and tokenizer files.


def fields(path):
    """The last key in a field's path, ignoring list indices."""
    return tuple(name for name in path.split(".") if not name.isdigit())[-1:]


@kind
def config_value(world):
    """a value in a model's config is wrong or null"""
    file = world.pick("models")
    while not file.endswith("config.json"):
        file = world.pick("models")
    config = json.loads(world.read(file))
    holder, key, path = world.random.choice(list(leaves(config)))
    old = holder[key]
    numbers = [0, -1, 1, 10**9, 10**30, 0.5, None, "text", []]
    holder[key] = world.random.choice([value for value in numbers if value != old])
    return world.write(
        file, json.dumps(config).encode(), f"{path}: {holder[key]} for {old}", words=fields(path)
    )


@kind
def config_field_missing(world):
    """a model's configuration lacks a field"""
    file = f"{world.random.choice(MODELS)}/config.json"
    config = json.loads(world.read(file))
    holder, key, path = world.random.choice(list(leaves(config)))
    del holder[key]
    return world.write(file, json.dumps(config).encode(), path, words=fields(path))


@kind
def short_vocabulary(world):
    """a tokenizer's vocabulary is truncated"""
    file = f"{world.random.choice(MODELS)}/tokenizer.json"
    tokenizer = json.loads(world.read(file))
    words = tokenizer["model"]["vocab"]
    count = world.random.randrange(len(words))
    tokenizer["model"]["vocab"] = {word: place for word, place in words.items() if place < count}
    return world.write(file, json.dumps(tokenizer).encode(), f"{count} of {len(words)} tokens")


@kind
def other_tokenizer(world):
    """a tokenizer's ids exceed the model's vocabulary size"""
    file = f"{world.random.choice(MODELS)}/tokenizer.json"
    tokenizer = json.loads(world.read(file))
    words = tokenizer["model"]["vocab"]
    for word in words:
        if not word.startswith("<"):
            words[word] += 1000
    return world.write(file, json.dumps(tokenizer).encode(), expected="told")


@kind
def no_vision(world):
    """a model has no vision tower"""
    model = world.random.choice(MODELS)
    file, prefix = f"{model}/model.safetensors", "language_model."
    tensors = world.tensors(file)
    config = json.loads(world.read(f"{model}/config.json"))["text_config"]
    config["architectures"] = ["LlamaForCausalLM"]
    world.write(f"{model}/config.json", json.dumps(config).encode())
    world.path(f"{model}/preprocessor_config.json").unlink()
    text = {name.removeprefix(prefix): tensors[name] for name in tensors if name.startswith(prefix)}
    return world.write_tensors(file, text, expected="told", words=(model,))


@kind
def other_files(world):
    """a model folder has extra files for other frameworks"""
    model = world.random.choice(MODELS)
    (world.path(model) / "onnx").mkdir()
    for name in [
        "pytorch_model.bin",
        "onnx/model.onnx",
        ".gitattributes",
        "vocab.json",
        "README.md",
        "chat_template.jinja",
        "training_args.bin",
    ]:
        world.write(f"{model}/{name}", world.random.randbytes(world.random.randrange(100_000)))
    return world.damage(model, expected="same")
