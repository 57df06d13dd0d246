"""The third benchmark: a log of mixed questions, of which the teacher may answer only half.

This file is frozen: all recorded results depend on it.
"""

import random

from benchmarks import Question, read_lines
from families import FORMAT_INSTRUCTION

OBJECT_WORDINGS = [
    "What is in the image?",
    "Which object is this?",
    "What does the photo show?",
    "What is this a picture of?",
]
# For each dataset, the wordings of a question about each field of its labels.
WORDINGS = {
    "imagenette": {"object": OBJECT_WORDINGS},
    "objects": {"object": OBJECT_WORDINGS},
    "playing_cards": {
        "rank": [
            "What is the rank of this card?",
            "Which rank does the playing card have?",
            "What is the card's value?",
            "Which rank is this, from ace to king?",
        ],
        "suit": [
            "What is the suit of this card?",
            "Which suit does the playing card have?",
            "To which suit does this card belong?",
            "Is this clubs, diamonds, hearts or spades?",
        ],
    },
    "steel_defects": {
        "defect": [
            "Which surface defect does this steel strip show?",
            "What kind of defect is this?",
            "What is wrong with this steel surface?",
            "Which type of flaw can you see in the metal?",
        ],
    },
    "fashion_products": {
        "category": [
            "What kind of product is for sale here?",
            "Which product category is this?",
            "What type of item is being sold?",
            "Under which category should this product be listed?",
        ],
        "colour": [
            "What is the main color of the product?",
            "Which color is the item for sale?",
            "In what color does this product come?",
            "Under which color should this product be listed?",
        ],
        "usage": [
            "What is the usage of this product?",
            "For which kind of occasion is this item?",
            "Is this product casual, sports, formal or ethnic?",
            "What style of wear is this?",
        ],
    },
}
FIELDS = {
    wording: field
    for fields in WORDINGS.values()
    for field, wordings in fields.items()
    for wording in wordings
}


class MixedQuestions:
    """Questions about the human labels of five datasets, each about an image of its own.

    Each folder has `train.jsonl` and `test.jsonl`, with `image` and `answer` in a line. The answer
    is a class, or an object with a class for each field. All datasets have the same share, and so
    have the fields of a dataset. A question's family is its dataset and its field.

    It has the members that benchmarks.py lists. `starting_questions` has the whole log, and no new
    questions are written.
    """

    name = "mixed"
    # The images of each dataset.
    TRAINING_IMAGES = 480
    DEVELOPMENT_IMAGES = 120
    TEST_IMAGES = 300

    def __init__(self, folders):
        self.images = {}
        self.labels = {}
        self.starting_questions = []
        self.development_questions = []
        self.test_questions = []
        for folder in sorted(folders, key=lambda folder: folder.name):
            training = self._read(folder, "train", self.TRAINING_IMAGES + self.DEVELOPMENT_IMAGES)
            self.starting_questions += training[: self.TRAINING_IMAGES]
            self.development_questions += training[self.TRAINING_IMAGES :]
            self.test_questions += self._read(folder, "test", self.TEST_IMAGES)
        random.Random("log").shuffle(self.starting_questions)
        self.training_images = [question.image for question in self.starting_questions]

    def question_in(self, text):
        return next((wording for wording in FIELDS if wording in text), None)

    def answer(self, image, text):
        return self.labels[image].get(FIELDS.get(self.question_in(text)))

    def write_like(self, example, image, written, generator):
        return None

    def _read(self, folder, split, count):
        """One question about each of `count` random images. The fields take turns."""
        fields = list(WORDINGS[folder.name])
        generator = random.Random(f"{folder.name} {split}")
        questions = []
        for index, row in enumerate(generator.sample(read_lines(folder / f"{split}.jsonl"), count)):
            image = f"{folder.name}/{row['image']}"
            label = row["answer"]
            self.images[image] = folder / row["image"]
            self.labels[image] = label if isinstance(label, dict) else {fields[0]: label}
            field = fields[index % len(fields)]
            text = f"{generator.choice(WORDINGS[folder.name][field])} {FORMAT_INSTRUCTION}"
            questions.append(Question(image, f"{folder.name} {field}", text))
        return questions
