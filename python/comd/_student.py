"""A student in memory, with the methods of a scikit-learn classifier."""

from __future__ import annotations

import functools
import multiprocessing
from collections.abc import Callable, Iterable, Sized
from typing import TYPE_CHECKING, Any, Protocol, overload

from comd._errors import ImageError, warn_about_images
from comd._evaluation import Comparison, Evaluation, checked_labels, evaluation
from comd._images import Array, ImageBatch, ImageFile, ImageInput, is_single_image, require_batch
from comd._labels import are_integers, in_class_order, plain_labels, require_one_label_each
from comd._results import Prediction

if TYPE_CHECKING:
    import numpy
    from numpy.typing import NDArray
    from PIL.Image import Image


class Backend(Protocol):
    """Runs a student's model. `Student` adds everything that does not depend on how it runs."""

    model: str
    prompt: str
    choices: list[str] | None

    def predict(self, images: Iterable[ImageInput]) -> list[Prediction]:
        """Returns a prediction for each image, in order. That of a failed image has an `error`."""

    def compare(self, answer: Any, label: Any) -> Comparison:
        """Compares a text or a parsed JSON document with its label, as a run's verdict does."""

    def close(self) -> None:
        """Frees the model."""


def unpickled_backend(make: Callable[[Any], Backend], source: object) -> Backend:
    """Makes a backend from the hashable description that its pickle has."""
    is_worker = multiprocessing.parent_process() is not None
    return worker_backend(make, source) if is_worker else make(source)


@functools.lru_cache(maxsize=1)
def worker_backend(make: Callable[[Any], Backend], source: object) -> Backend:
    """A pool pickles the student again for every task, so its worker keeps the latest backend."""
    return make(source)


class Student:
    """Answers the task that it was trained for, as `comd predict` does. `load` returns one.

    An image is a path, the bytes of an image file, a file object in binary mode, a PIL image, or
    an array. An array has the shape (height, width) or (height, width, channels), the order RGB or
    RGBA, and the dtype uint8, uint16 or bool. Many images are any iterable of these, or an array of
    the shape (images, height, width, channels).

    If some of many images cannot be read or get no valid answer, the others keep their answers and
    their positions, and the call emits one `ImageWarning`.

    Calls from several threads take turns. The model is freed by `close`, at the end of a `with`
    block, or with this object. A call after that, after an interruption, or in a forked process
    loads it again.

    A student can be pickled, for example by `multiprocessing.Pool.map`. The pickle has the model's
    path and the options, and not the weights. Each process loads the model once.

    Attributes:
        prompt: what is asked about every image.
        choices: the allowed answers, in the order of the task; None for free text or JSON.
    """

    def __init__(self, backend: Backend) -> None:
        self._backend = backend
        self.prompt: str = backend.prompt
        self.choices: list[str] | None = backend.choices

    # A string or a file object is also an iterable, and the first overload is the one that applies.
    # Only the number of its dimensions tells whether an array is one image or many.
    @overload
    def __call__(  # type: ignore[overload-overlap, unused-ignore]
        self, images: ImageFile | Image
    ) -> Prediction: ...
    @overload
    def __call__(self, images: Array) -> Any: ...
    @overload
    def __call__(self, images: Iterable[ImageInput]) -> list[Prediction]: ...
    def __call__(self, images: Any) -> Any:
        """Answers one image or many, with the confidence and the source of each answer.

        Returns:
            One prediction, or a list in the order of the images. In a list, the prediction for a
            failed image has no `answer`, and the reason as `error`.

        Raises:
            ImageError: a single image cannot be read, or got no valid answer.
            ComdError: the program or ONNX Runtime has failed.
            TypeError: something other than an image was given, or an array of another dtype.
            ValueError: an array has another shape.
        """
        if images is not None and not is_single_image(images):
            return self._predictions(images)
        [prediction] = self._backend.predict([images])
        if prediction.error is not None:
            raise ImageError(prediction.error)
        return prediction

    @property
    def classes_(self) -> NDArray[Any]:
        """The choices in the order of the columns of `predict_proba`.

        They are sorted, because scikit-learn's metrics assume that order. If all choices are
        integers, so are the classes. As for a regressor, the attribute is missing if the student
        answers with free text or JSON.
        """
        return self._array_of_answers(self._sorted_choices())

    def predict(self, images: ImageBatch) -> NDArray[Any]:
        """Returns the answers about many images. It needs NumPy, and raises as a call does.

        Returns:
            An array of the shape (images,). An answer is one of `classes_`, free text, or the
            parsed document of a schema. It is None for a failed image. The dtype is object, unless
            all answers are integers.
        """
        require_numpy()
        return self._array_of_answers([found.answer for found in self._predictions(images)])

    def predict_proba(self, images: ImageBatch) -> NDArray[numpy.float64]:
        """Returns the probability of each class, for a student with `classes_`. It needs NumPy.

        These are the model's own probabilities, to four digits. `Prediction.confidence` is the
        calibrated one. If a fallback's teacher answers without probabilities, its answer gets 1.

        Returns:
            An array of the shape (images, classes), whose rows add up to 1. The row of a failed
            image is NaN.
        """
        classes = self._sorted_choices()
        predictions = self._predictions(images)
        shape = (len(predictions), len(classes))
        rows: NDArray[numpy.float64] = require_numpy().full(shape, float("nan"))
        for row, prediction in zip(rows, predictions, strict=True):
            if prediction.error is None:
                probabilities = prediction.probabilities or {prediction.answer: 1.0}
                row[:] = [probabilities.get(name, 0.0) for name in classes]
                row /= row.sum()  # after rounding, the sum is too far from 1 for `log_loss`
        return rows

    def evaluate(self, images: ImageBatch, labels: Iterable[Any]) -> Evaluation:
        """Measures the accuracy on labeled images, also for each class or each field.

        An answer is correct if it agrees with its label, by the rules of a run's verdict: "3"
        agrees with "There are three cups", and tags have no order. Two texts that only a reader
        could compare are `undecided`, and count neither way. For sentences, use `comd.evaluate`.

        Args:
            images: many images, which the student should not have been trained on.
            labels: one for each image: a choice, a text, or a parsed JSON document.

        Raises:
            ValueError: a label is missing or is not one of the choices, or the numbers of images
                and labels differ.
        """
        batch = require_batch(images)
        expected = checked_labels(plain_labels(labels), self.choices)
        if isinstance(batch, Sized):
            require_one_label_each(len(batch), len(expected))
        predictions = self._predictions(batch)
        require_one_label_each(len(predictions), len(expected))
        has_classes = self.choices is not None
        return evaluation(predictions, expected, has_classes, self._backend.compare)

    def score(self, images: ImageBatch, labels: Iterable[Any]) -> float:
        """Returns the accuracy of `evaluate`, from 0 to 1."""
        return self.evaluate(images, labels).accuracy

    def close(self) -> None:
        """Frees the model."""
        self._backend.close()

    def __enter__(self) -> Student:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def __repr__(self) -> str:
        return f"Student({self._backend.model!r}, prompt={self.prompt!r})"

    def _sorted_choices(self) -> list[str]:
        if self.choices is None:
            raise AttributeError(
                "this student answers with free text or JSON, so it has no classes and no "
                "probabilities of classes; `student(images)` gives the confidence of each answer"
            )
        return in_class_order(self.choices)

    def _array_of_answers(self, answers: list[Any]) -> NDArray[Any]:
        """scikit-learn's metrics cannot compare integer labels with texts, or with objects."""
        if self.choices is None or not are_integers(self.choices):
            return object_array(answers)
        numbers = object_array([None if answer is None else int(answer) for answer in answers])
        return numbers if None in answers else numbers.astype("int64")

    def _predictions(self, images: ImageBatch) -> list[Prediction]:
        predictions = self._backend.predict(require_batch(images))
        reasons = {
            position: prediction.error
            for position, prediction in enumerate(predictions)
            if prediction.error is not None
        }
        warn_about_images(reasons, len(predictions), "have no answer")
        return predictions


def require_numpy() -> Any:
    try:
        import numpy
    except ImportError:
        raise ImportError(
            "this returns a NumPy array: run `pip install numpy`, or call `student(images)`, "
            "which returns a list"
        ) from None
    return numpy


def object_array(values: list[Any]) -> NDArray[Any]:
    """Returns an array of one dimension. `numpy.array` would make a second one of lists of tags."""
    array: NDArray[Any] = require_numpy().empty(len(values), dtype=object)
    for position, value in enumerate(values):
        array[position] = value
    return array
