"""The two benchmarks: their images and questions, and what their stand-in teacher knows.

This file is frozen: all recorded results depend on it.

Each benchmark has
- `images`: the path of every image, by its name;
- `training_images`: the names of those that a run is given;
- `starting_questions`: the 300 questions with which every run starts;
- `development_questions`, on which settings are chosen, and `test_questions`;
- `question_in`, `answer` and `write_like`, with which `stand_in.py` replies.
"""

import collections
import difflib
import itertools
import json
import random
from typing import NamedTuple

from PIL import Image

import families

TRAINING_IMAGES = 402
STARTING_QUESTIONS = 300


class Question(NamedTuple):
    image: str
    family: str
    text: str


def read_lines(path):
    return [json.loads(line) for line in path.read_text().splitlines()]


class AnnotatedPhotographs:
    """Questions that a program writes and answers from human boxes.

    Each folder has `train.jsonl` and `test.jsonl`, with lines such as
    `{"image": "train/1.jpg", "answer": [{"label": "fish", "box": [x0, y0, x1, y1]}]}`, in fractions
    of the image. Only images about which every family has a question are used, so that all
    families can have the same share. The folders contribute images in turn.
    """

    name = "annotated"
    DEVELOPMENT_IMAGES = 120
    TEST_IMAGES = 201

    def __init__(self, folders):
        self.images = {}
        self.scenes = {}
        training = self._read(sorted(folders), "train")
        test = self._read(sorted(folders), "test")
        labels = {label for scene in self.scenes.values() for label in scene.label_counts}
        self.parser = families.Parser(labels)

        self.training_images = training[:TRAINING_IMAGES]
        development = training[TRAINING_IMAGES:][: self.DEVELOPMENT_IMAGES]
        self.starting_questions = self._write(training[: STARTING_QUESTIONS // 4], per_image=4)
        self.development_questions = self._write(development, per_image=15)
        self.test_questions = self._write(test[: self.TEST_IMAGES], per_image=10)

    def question_in(self, text):
        return self.parser.parse(text)

    def answer(self, image, text):
        if question := self.question_in(text):
            family, slots = question
            return family.answer(self.scenes[image].boxes, **slots)
        return None

    def write_like(self, example, image, written, generator):
        """A question of the example's family. Without one, all families are equally likely."""
        preferred = [example[0]] if example else []
        shuffled = generator.sample(families.FAMILIES, len(families.FAMILIES))
        avoiding = [self.question_in(text) for text in written]
        for family in preferred + shuffled:
            if text := self.scenes[image].write(family, generator, avoiding):
                return text
        return None

    def _read(self, folders, split):
        by_folder = [self._read_folder(folder, split) for folder in folders]
        return [name for names in itertools.zip_longest(*by_folder) for name in names if name]

    def _read_folder(self, folder, split):
        rows = read_lines(folder / f"{split}.jsonl")
        label_counts = collections.Counter(
            label for row in rows for label in {box["label"] for box in row["answer"]}
        )
        names = []
        for row in rows:
            name = f"{folder.name}/{row['image']}"
            with Image.open(folder / row["image"]) as image:
                boxes = [families.Box.from_annotation(box, image.size) for box in row["answer"]]
            scene = families.Scene(boxes, label_counts)
            if all(scene.write(family, random.Random(0)) for family in families.FAMILIES):
                self.images[name] = folder / row["image"]
                self.scenes[name] = scene
                names.append(name)
        return names

    def _write(self, images, per_image):
        """Gives each image the families that have been used least so far."""
        generator = random.Random(f"questions, {per_image} per image")
        uses = collections.Counter()
        questions = []
        for image in images:
            order = generator.sample(families.FAMILIES, len(families.FAMILIES))
            for family in sorted(order, key=lambda family: uses[family.name])[:per_image]:
                uses[family.name] += 1
                text = self.scenes[image].write(family, generator)
                questions.append(Question(image, family.name, text))
        return questions


class IndoorQuestions:
    """Human questions and answers: DAQUAR (Malinowski and Fritz 2014).

    The folder has `train.jsonl` and `test.jsonl`, with `image`, `question` and `answer` in a line.
    """

    name = "indoor"
    TEST_QUESTIONS = 2000

    def __init__(self, folders):
        (folder,) = folders
        self.images = {}
        self.answers = collections.defaultdict(dict)
        training = self._read(folder, "train")
        test = self._read(folder, "test")
        texts = {text for answers in self.answers.values() for text in answers}
        self.longest_first = sorted(texts, key=lambda text: (-len(text), text))

        self.training_images = training[:TRAINING_IMAGES]
        self.starting_questions = self._draw(self.training_images, 4)[:STARTING_QUESTIONS]
        self.development_questions = self._draw(training[TRAINING_IMAGES:])
        self.test_questions = self._draw(test)[: self.TEST_QUESTIONS]

    def question_in(self, text):
        return next((question for question in self.longest_first if question in text), None)

    def answer(self, image, text):
        return self.answers[image].get(self.question_in(text))

    def write_like(self, example, image, written, generator):
        """The human question about the image whose words are closest to those of the example."""

        def similarity(text):
            return difflib.SequenceMatcher(a=text.split(), b=(example or "").split()).ratio()

        unused = [text for text in self.answers[image] if text not in written and text != example]
        generator.shuffle(unused)
        return max(unused, key=similarity, default=None)

    def _read(self, folder, split):
        rows = read_lines(folder / f"{split}.jsonl")
        for row in rows:
            self.images[row["image"]] = folder / row["image"]
            self.answers[row["image"]][row["question"]] = row["answer"]
        return list(dict.fromkeys(row["image"] for row in rows))

    def _draw(self, images, per_image=None):
        generator = random.Random("questions")
        questions = []
        for image in images:
            texts = list(self.answers[image])
            generator.shuffle(texts)
            questions += [Question(image, "human", text) for text in texts[:per_image]]
        return questions


BENCHMARKS = {benchmark.name: benchmark for benchmark in (AnnotatedPhotographs, IndoorQuestions)}
