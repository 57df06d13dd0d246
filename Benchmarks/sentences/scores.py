"""Scores sentences with pycocoevalcap, which is independent of comd. Its tokenizer needs Java."""

from collections.abc import Sequence

import numpy as np
import numpy.typing as npt
from pycocoevalcap.cider.cider import Cider
from pycocoevalcap.rouge.rouge import Rouge
from pycocoevalcap.tokenizer.ptbtokenizer import PTBTokenizer

Scores = npt.NDArray[np.float64]
RESAMPLES = 10_000


def tokenized(texts: Sequence[Sequence[str]]) -> dict[int, list[str]]:
    # The tokenizer reads one caption from each line, and drops empty lines at the end.
    captions = {
        item: [{"caption": " ".join(text.split()) or "."} for text in alternatives]
        for item, alternatives in enumerate(texts)
    }
    return dict(PTBTokenizer().tokenize(captions))


def cider(answers: Sequence[str], references: Sequence[Sequence[str]]) -> Scores:
    _, scores = Cider().compute_score(tokenized(references), tokenized([[a] for a in answers]))
    return np.asarray(scores, np.float64)


def rouge_l(answers: Sequence[str], references: Sequence[Sequence[str]]) -> Scores:
    """In points, from 0 to 100."""
    _, scores = Rouge().compute_score(tokenized(references), tokenized([[a] for a in answers]))
    return 100 * np.asarray(scores, np.float64)


def estimate(scores: Scores, images: Sequence[str]) -> list[float]:
    """The mean and its 95 % interval, from resampling the images."""
    _, groups = np.unique(images, return_inverse=True)
    sums, counts = np.bincount(groups, scores), np.bincount(groups)
    draws = np.random.default_rng(1).integers(len(sums), size=(RESAMPLES, len(sums)))
    means = sums[draws].sum(axis=1) / counts[draws].sum(axis=1)
    return [round(float(x), 3) for x in (scores.mean(), *np.quantile(means, [0.025, 0.975]))]
