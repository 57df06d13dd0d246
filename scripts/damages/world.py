"""The inputs of a small run, in a folder of their own, and the ways to change them."""

import json
import os
import struct
import typing

MODELS = ["teacher", "student"]
# What stage 1 learns from: a file of each form, with the settings' key for it.
PRETRAINING_FILES = {
    "captions.json": "captions",
    "captions.csv": "captions",
    "dialogues.json": "conversations",
}


# Every kind of damage by its name: a function that does it to a World, and gives a Damage.
KINDS = {}


def kind(function):
    KINDS[function.__name__.replace("_", "-")] = function
    return function


class Damage(typing.NamedTuple):
    """What was damaged, where, and what a run may make of it."""

    file: str
    place: str = ""
    # any: a run that ends well has learned as much as usual, or names what it left out.
    # loose: the inputs may mean something else now; each phase of a run that ends well has learned.
    # told: the run fails or goes on, but it names the damage.
    # full: the run ends well and has learned as much as usual.
    # same: the run ends well, and the student is the usual one to the last bit.
    expected: str = "any"
    # Words that name the damage as well as the file's name does: a record, a tensor, a field.
    words: tuple = ()
    # Done to the run under way, after this share of the time that it usually takes.
    act: typing.Callable = None
    moment: float = 0
    # The run is stopped at that moment, and started again after `act`.
    starts_again: bool = False


class World:
    """The inputs of one run. All that is random about their damage comes from `random`."""

    def __init__(self, folder, pretraining_file, random):
        self.folder, self.pretraining_file, self.random = folder, f"data/{pretraining_file}", random

    def files(self, group):
        """The files of a group, by their names below the folder."""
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
        """A file of one of the groups; of any without one."""
        groups = groups or ("data", "images", "models", "weights", "settings", "prompts")
        return self.random.choice(self.files(self.random.choice(groups)))

    def path(self, file):
        return self.folder / file

    def read(self, file):
        return self.path(file).read_bytes()

    def write(self, file, content, place="", expected=None, **facts):
        """Replaces a file's content, which is the damage."""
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
        """Replaces the records of a file; the one of this number, from 0, is damaged."""
        lines = [json.dumps(record) for record in records]
        text = "\n".join(lines) if file.endswith(".jsonl") else "[" + ",\n".join(lines) + "]"
        places = ["all records" if number is None else f"record {number + 1}"] + [where] * bool(
            where
        )
        return self.write(file, (text + "\n").encode(), ", ".join(places), **facts)

    def pick_record(self, file=None):
        """A file of records, all of them, and the number of one, from 0."""
        files = [name for name in self.files("data") if not name.endswith(".csv")]
        file = file or self.random.choice(files)
        records = self.records(file)
        return file, records, self.random.randrange(len(records))

    def pick_text(self, file=None):
        """The same, and a text of that record which the run reads: what holds it, and its key."""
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
        """Writes a safetensors file; `change` is given its header before that."""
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
    """All values that hold no others: what holds each, its key there, and its path in all."""
    for key, inner in list(value.items() if isinstance(value, dict) else enumerate(value)):
        place = f"{path}.{key}" if path else key
        if isinstance(inner, (dict, list)) and inner:
            yield from leaves(inner, place)
        else:
            yield value, key, place
