"""The keyword arguments of the commands, and how each is written on the command line.

`_settings.py` has those that set a key of the config file. The program has the defaults, and
validates the values. None always selects the default.
"""

import difflib
import json
import os
from collections.abc import Iterable, Iterator, Mapping
from typing import Any, Literal, TypedDict

from comd._images import StrPath
from comd._settings import (
    REPEATED,
    SWITCHES,
    AnsweringSettings,
    EndpointSettings,
    InstructionsSettings,
    PlanSettings,
    StudentSettings,
    VerdictSettings,
)


class TaskOptions(AnsweringSettings, total=False):
    """How images are read and answered. This includes `AnsweringSettings`.

    Attributes:
        choices_file: a text file with one allowed answer on each line, instead of `choices`.
    """

    choices_file: StrPath | None


class TrainingOptions(EndpointSettings, PlanSettings, StudentSettings, TaskOptions, total=False):
    """How a student is trained.

    This includes `EndpointSettings`, `PlanSettings`, `StudentSettings` and `TaskOptions`.

    Attributes:
        config: a config file with the run's settings. The other arguments override its keys.
        set: values for any keys of a config file, such as `{"finetune.batch_size": 8}`. None
            selects the default, even if the config file has a value.
        results_from: the folder of another run, whose answers are reused. They count toward
            `max_teacher_requests`; with 0, the teacher gets no request.
        workers: the number of worker processes.
        threads: the number of threads of each worker.
        verbose: whether to show the logs of the coordinator and the workers.
    """

    config: StrPath | None
    set: Mapping[str, Any] | None
    results_from: StrPath | None
    workers: int | None
    threads: int | None
    verbose: bool | None


class RunOptions(TrainingOptions, VerdictSettings, InstructionsSettings, total=False):
    """The options of `run` and `preview`.

    This includes `TrainingOptions`, `VerdictSettings` and `InstructionsSettings`.
    """


class LabelOptions(TrainingOptions, total=False):
    """The options of `label`. This includes `TrainingOptions`.

    Attributes:
        cluster: the config file of a cluster whose workers predict the images.
    """

    cluster: StrPath | None


class InferenceOptions(EndpointSettings, total=False):
    """How a model answers. This includes `EndpointSettings`.

    Attributes:
        fallback: the teacher that answers where the student is unsure: a model or a URL.
        agreement: the agreement with the teacher that the fallback has to reach.
        teacher_answers: the file that keeps the fallback's answers, to train the next student.
        max_teacher_requests: the request limit for an endpoint, over all reruns.
        threads: the number of compute threads.
        pin: whether to pin each thread to its own CPU core.
        precision: the precision of matrix multiplication.
        device: `cpu` for the native engine. `cuda`, `cuda:N` and `torch-cpu` use the experimental
            PyTorch engine, which needs `pip install 'comd[torch]'`.
    """

    fallback: StrPath | None
    agreement: float | None
    teacher_answers: StrPath | None
    max_teacher_requests: int | None
    threads: int | None
    pin: bool | None
    precision: Literal["auto", "f32", "bf16", "int8", "w8a8", "w16a16"] | None
    device: str | None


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


class EvaluateOptions(TypedDict, total=False):
    """The options of `evaluate`.

    Attributes:
        images: the folder of the images, if it is not that of the questions' file.
        prompt: for captions, what is asked about every image.
        limit: evaluates only this many questions, from the first.
        method: the name of `predictions` in the results.
        answers: the folder in which replies and judgments are saved; the current one by default.
        max_new_tokens: the most tokens of a reply.
        system_prompt: replaces that of the model's chat template.
        chat_template: the name of a chat template to use instead of the model's own.
        features: a folder that caches image features, for models with the same vision tower.
        judge: a model or an OpenAI-compatible URL that scores each reply beside its reference.
        judge_model: the judge's name at the endpoint, if it has several.
        judge_api_key: the endpoint's API key, as `env:NAME` or `file:PATH`.
        judge_price: the endpoint's prices for a million input and output tokens.
        judge_extra_body: extra fields for each request; None removes one.
        judge_resolution: the longer side of the judge's images, or `original`.
        budget: the spending limit for the judge, over all reruns. It needs `judge_price`.
        threads: as in `InferenceOptions`, like `pin`, `precision` and `device`.
    """

    images: StrPath | None
    prompt: str | None
    limit: int | None
    method: str | None
    answers: StrPath | None
    max_new_tokens: int | None
    system_prompt: str | None
    chat_template: str | None
    features: StrPath | None
    judge: StrPath | None
    judge_model: str | None
    judge_api_key: str | None
    judge_price: tuple[float, float] | None
    judge_extra_body: Mapping[str, Any] | None
    judge_resolution: int | Literal["original"] | None
    budget: float | None
    threads: int | None
    pin: bool | None
    precision: Literal["auto", "f32", "bf16", "int8", "w8a8", "w16a16"] | None
    device: str | None


# The options that take two numbers, and what the program expects between them.
PAIR_SEPARATORS = {"teacher_price": ",", "judge_price": ",", "pixel_range": "-"}
# The texts that `--set` takes for None, unless they are quoted.
YAML_NULLS = {"null", "Null", "NULL", "~"}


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
        elif value is False and name in SWITCHES:
            yield flag.replace("--", "--no-")
        elif value is not False and value is not None:
            yield from (f"{flag}={text}" for text in option_values(name, value))


def option_values(name: str, value: Any) -> list[str]:
    """Returns the text of an option, once for each time that the option is repeated."""
    if isinstance(value, str | os.PathLike):
        return [os.fspath(value)]
    if name == "choices":
        return [csv_line(value)]
    if name == "set":
        return [f"{key}={setting_text(setting)}" for key, setting in value.items()]
    if name == "recall" or name in REPEATED:
        if isinstance(value, Mapping):
            return [f"{choice}={text}" for choice, text in value.items() if text is not None]
        return [os.fspath(file) for file in value]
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


def setting_text(value: Any) -> str:
    """Writes a value for `--set`. JSON is also YAML, so None becomes null: the default."""
    if isinstance(value, str | os.PathLike) and os.fspath(value) not in YAML_NULLS:
        return str(os.fspath(value))
    return json.dumps(value, ensure_ascii=False, default=os.fspath)


def csv_line(choices: Iterable[object]) -> str:
    """Quotes every choice, because the program keeps a quoted name exactly as it is."""
    names = [str(choice) for choice in choices]
    if isinstance(choices, set | frozenset):
        # A set has another order in each process, and a run resumes only with the same order.
        names.sort()
    return ",".join('"' + name.replace('"', '""') + '"' for name in names)
