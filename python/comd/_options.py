"""The keyword arguments of the commands, and how each is written on the command line.

The program has the defaults, and validates the values. None always selects the default.
"""

import difflib
import json
import os
from collections.abc import Iterable, Iterator, Mapping
from typing import Any, Literal, TypedDict

from comd._images import StrPath


class EndpointOptions(TypedDict, total=False):
    """How a teacher is asked.

    Attributes:
        teacher_model: the model's name, if the endpoint serves several.
        teacher_api_key: where the endpoint's API key is, as `env:NAME` or `file:PATH`.
        teacher_price: the prices of a million input and output tokens, such as `(2, 8)`.
        budget: the most that the endpoint may cost, over all reruns. It needs `teacher_price`.
        max_teacher_requests: the request limit, over all reruns.
        teacher_extra_body: further fields of each request; a value of None removes one.
        teacher_resolution: the longer side, in pixels, to which the teacher's images are reduced.
    """

    teacher_model: str | None
    teacher_api_key: str | None
    teacher_price: tuple[float, float] | None
    budget: float | None
    max_teacher_requests: int | None
    teacher_extra_body: Mapping[str, Any] | None
    teacher_resolution: int | Literal["original"] | None


class TaskOptions(TypedDict, total=False):
    """How images are read and answered.

    Attributes:
        choices_file: a text file with one allowed answer on each line, instead of `choices`.
        max_new_tokens: the maximum number of tokens in an answer.
        calibration: False turns off the correction of choices for the model's bias.
        pixel_range: the 16-bit values that become black and white, such as `(0, 4095)`.
        alpha: whether an alpha channel is transparency, or a band that is ignored.
        allow_blank_images: whether to ask the teacher even if most images are blank.
    """

    choices_file: StrPath | None
    max_new_tokens: int | None
    calibration: bool | None
    pixel_range: tuple[int, int] | None
    alpha: Literal["blend", "ignore"] | None
    allow_blank_images: bool | None


class TrainingOptions(EndpointOptions, TaskOptions, total=False):
    """How a student is trained. This includes `EndpointOptions` and `TaskOptions`.

    Attributes:
        student: a model folder, GGUF file or Hub ID. A vision encoder, also as
            `MODEL:PIXELS:LAYERS`, becomes a classifier.
        describe: for a classifier, what classes look like, such as `{"PET": "a plastic bottle"}`.
        iterations: how many times the teacher is asked and the student is trained.
        selection: how later iterations choose their images.
        group_by: what stays on one side of the validation split.
        validation_size: how many images or instructions are kept out of training.
        resolution: the student's image resolution in pixels, or as for `--resolution`.
        learning_rate: the peak learning rate of fine-tuning.
        seed: the seed of the split, of training and of sampling.
        results_from: the folder of another run, whose answers are reused. They count toward
            `max_teacher_requests`; with 0, the teacher gets no request.
        workers: the number of worker processes.
        verbose: whether to show the logs of the coordinator and the workers.
    """

    student: StrPath | None
    describe: Mapping[str, str] | None
    iterations: int | None
    selection: Literal["random", "margin"] | None
    group_by: Literal["auto", "folder", "none"] | None
    validation_size: int | None
    resolution: int | str | None
    learning_rate: float | None
    seed: int | None
    results_from: StrPath | None
    workers: int | None
    verbose: bool | None


class RunOptions(TrainingOptions, total=False):
    """The options of `run` and `preview`. This includes `TrainingOptions`.

    Attributes:
        target: the agreement with the teacher at which the verdict is `good-enough`.
        instructions: a dataset of instructions, for a run without a prompt.
        captions: captioned images, for projector pretraining and for new instructions.
        instructions_per_image: how many instructions the teacher generates for an image.
        preset: for a run without a prompt, the method of the paper, or prompts for a small teacher.
        config: the run's config file, instead of the options that describe the run.
        threads: the number of threads of each worker.
    """

    target: float | None
    instructions: StrPath | None
    captions: StrPath | None
    instructions_per_image: int | None
    preset: Literal["standard", "paper", "small-teacher"] | None
    config: StrPath | None
    threads: int | None


class LabelOptions(TrainingOptions, total=False):
    """The options of `label`. This includes `TrainingOptions`.

    Attributes:
        cluster: the config file of a cluster whose workers predict the images.
    """

    cluster: StrPath | None


class InferenceOptions(EndpointOptions, total=False):
    """How a model answers. This includes `EndpointOptions`.

    Attributes:
        fallback: the teacher that answers where the student is unsure: a model or a URL.
        agreement: the agreement with the teacher that the fallback has to reach.
        teacher_answers: the file that keeps the fallback's answers, to train the next student.
        threads: the number of compute threads.
        pin: whether to pin each thread to its own CPU core.
        precision: the precision of matrix multiplication.
    """

    fallback: StrPath | None
    agreement: float | None
    teacher_answers: StrPath | None
    threads: int | None
    pin: bool | None
    precision: Literal["auto", "f32", "bf16", "int8", "w8a8"] | None


class PredictOptions(InferenceOptions, TaskOptions, total=False):
    """The options of `predict`. This includes `InferenceOptions` and `TaskOptions`.

    Attributes:
        workers: the number of worker processes on this machine.
        cluster: the config file of a cluster whose workers predict the images.
    """

    workers: int | None
    cluster: StrPath | None


class LoadOptions(InferenceOptions, total=False):
    """The options of `load`. This includes `InferenceOptions`.

    Attributes:
        keep_images: whether to save the images that the fallback has answered.
        chat_template: the name of a chat template to use instead of the model's own.
    """

    keep_images: bool | None
    chat_template: str | None


# The options that take two numbers, and what the program expects between them.
PAIR_SEPARATORS = {"teacher_price": ",", "pixel_range": "-"}


def require_known(options: Mapping[str, object], declaration: type) -> None:
    """Raises `TypeError` for a keyword that is not declared, as Python does for a signature."""
    known = declaration.__annotations__
    for name in options:
        if name not in known:
            similar = difflib.get_close_matches(name, known, n=1)
            hint = f"did you mean {similar[0]!r}?" if similar else f"see {declaration.__name__}"
            raise TypeError(f"unexpected keyword argument {name!r}; {hint}")


def flags(options: Mapping[str, Any]) -> Iterator[str]:
    """Spells keyword arguments as command-line options."""
    for name, value in options.items():
        flag = "--" + name.replace("_", "-")
        if value is True:
            yield flag
        elif value is False and name == "calibration":  # the only flag that is on by default
            yield "--no-calibration"
        elif value is not False and value is not None:
            yield from (f"{flag}={text}" for text in option_values(name, value))


def option_values(name: str, value: Any) -> list[str]:
    """Returns the text of an option, once for each time that the option is repeated."""
    if isinstance(value, str | os.PathLike):
        return [os.fspath(value)]
    if name == "choices":
        return [csv_line(value)]
    if name == "labels":
        return [os.fspath(file) for file in value]
    if name in ("recall", "describe"):
        return [f"{choice}={text}" for choice, text in value.items()]
    if name in PAIR_SEPARATORS:
        if not isinstance(value, list | tuple) or len(value) != 2:
            raise TypeError(f"{name} takes a pair of numbers, not {value!r}")
        return [PAIR_SEPARATORS[name].join(map(str, value))]
    if isinstance(value, Mapping):
        return [json.dumps(dict(value))]
    if isinstance(value, list | tuple):
        # Of a repeated option, the program would use only the last value.
        raise TypeError(f"{name} takes one value, not {value!r}")
    return [str(value)]


def csv_line(choices: Iterable[object]) -> str:
    """Quotes every choice, because the program keeps a quoted name exactly as it is."""
    names = [str(choice) for choice in choices]
    if isinstance(choices, set | frozenset):
        # A set has another order in each process, and a run resumes only with the same order.
        names.sort()
    return ",".join('"' + name.replace('"', '""') + '"' for name in names)
