"""A private copy of a small run's inputs, and helpers that damage it."""

import json
import os
import struct
import typing

MODELS = ["teacher", "student"]
# The projector pretraining data: one file per format, with its config key.
PRETRAINING_FILES = {
    "captions.json": "captions",
    "captions.csv": "captions",
    "conversations.json": "conversations",
}


# Maps the name of each kind of damage to a function that takes a World and returns a Damage.
KINDS = {}


def kind(function):
    KINDS[function.__name__.replace("_", "-")] = function
    return function


class Damage(typing.NamedTuple):
    """The location of the damage, and the expected outcome of the run."""

    file: str
    place: str = ""
    # any: a successful run uses as much data as usual, or reports what it skipped.
    # loose: the inputs may have a different meaning now; no phase of a successful run is empty.
    # told: the run may fail or continue, but it names the damage.
    # full: the run succeeds and uses as much data as usual.
    # same: the run succeeds, and the student's weights are bit-identical to the usual ones.
    expected: str = "any"
    # Words that identify the damage as well as the file name does: a record, tensor or field.
    words: tuple = ()
    # `act` is called during the run, after the fraction `moment` of its usual duration.
    act: typing.Callable = None
    moment: float = 0
    # If true, the run is stopped at that moment and resumed after `act`.
    starts_again: bool = False


class World:
    """The inputs of one run. `random` is the only source of randomness for their damage."""

    def __init__(self, folder, pretraining_file, random):
        self.folder, self.pretraining_file, self.random = folder, f"data/{pretraining_file}", random

    def files(self, group):
        """The files of a group, as paths relative to the folder."""
        if group == "data":
            return ["data/instructions.json", self.pretraining_file, "data/evaluation.jsonl"]
        if group == "settings":
            return ["cluster.yaml"]
        if group == "weights":
            return [f"{model}/model.safetensors" for model in MODELS]
        folders = {"images": ["data/images"], "models": MODELS, "prompts": ["prompts"]}[group]
        return [
            f"{name}/{file}" for name in folders for file in sorted(os.listdir(self.path(name)))
        ]

    def pick(self, *groups):
        """Picks a file from one of the groups (default: all groups)."""
        groups = groups or ("data", "images", "models", "weights", "settings", "prompts")
        return self.random.choice(self.files(self.random.choice(groups)))

    def path(self, file):
        return self.folder / file

    def read(self, file):
        return self.path(file).read_bytes()

    def write(self, file, content, place="", expected=None, **facts):
        """Overwrites a file, and returns the Damage."""
        self.path(file).write_bytes(content)
        return self.damage(file, place, expected, **facts)

    def damage(self, file, place="", expected=None, **facts):
        means_anything = file.startswith(("cluster", "prompts")) or file.endswith(".csv")
        return Damage(file, place, expected or ("loose" if means_anything else "any"), **facts)

    def records(self, file):
        text = self.read(file).decode()
        if file.endswith(".jsonl"):
            return [json.loads(line) for line in text.splitlines()]
        return json.loads(text)

    def write_records(self, file, records, number=None, where="", **facts):
        """Overwrites a file's records. `number` is the index of the damaged one."""
        lines = [json.dumps(record) for record in records]
        text = "\n".join(lines) if file.endswith(".jsonl") else "[" + ",\n".join(lines) + "]"
        places = ["all records" if number is None else f"record {number + 1}"] + [where] * bool(
            where
        )
        return self.write(file, (text + "\n").encode(), ", ".join(places), **facts)

    def pick_record(self, file=None):
        """Returns a data file, its records, and the index of a random one."""
        files = [name for name in self.files("data") if not name.endswith(".csv")]
        file = file or self.random.choice(files)
        records = self.records(file)
        return file, records, self.random.randrange(len(records))

    def pick_text(self, file=None):
        """Like `pick_record`, plus the container and key of a string that the run uses."""
        file, records, number = self.pick_record(file)
        record = records[number]
        speakers = ["human", "gpt"] if file == self.pretraining_file else ["human"]
        texts = [(record, key) for key in ("caption", "question") if key in record]
        texts += [
            (turn, "value") for turn in record.get("conversations", []) if turn["from"] in speakers
        ]
        return file, records, number, *self.random.choice(texts)

    def tensors(self, file):
        """The tensors of a safetensors file: name to [type, shape, bytes]."""
        content = self.read(file)
        start = 8 + struct.unpack_from("<Q", content)[0]
        header = json.loads(content[8:start])
        return {
            name: [entry["dtype"], entry["shape"],
                   content[start + entry["data_offsets"][0] : start + entry["data_offsets"][1]]]
            for name, entry in header.items() if name != "__metadata__"
        }  # fmt: skip

    def write_tensors(self, file, tensors, change=None, **facts):
        """Writes a safetensors file. `change` may modify the header first."""
        header, end = {}, 0
        for name, (kind, shape, values) in tensors.items():
            header[name] = {"dtype": kind, "shape": shape, "data_offsets": [end, end + len(values)]}
            end += len(values)
        if change:
            change(header)
        text = json.dumps({"__metadata__": {"format": "pt"}, **header}).encode()
        text += b" " * (-len(text) % 8)
        content = b"".join(values for _, _, values in tensors.values())
        return self.write(file, struct.pack("<Q", len(text)) + text + content, **facts)


def leaves(value, path=""):
    """Yields the container, key and dotted path of each leaf of a JSON value."""
    for key, inner in list(value.items() if isinstance(value, dict) else enumerate(value)):
        place = f"{path}.{key}" if path else key
        if isinstance(inner, (dict, list)) and inner:
            yield from leaves(inner, place)
        else:
            yield value, key, place
