"""Distill a large vision-language model into a small one.

`run` trains a student, and `load` returns it with the methods of a scikit-learn classifier. `label`
labels many images with few requests to the teacher.

`run`, `label`, `predict` and `report` run the `comd` command of the same name, and `evaluate` runs
`comd eval`. They relay its progress to `sys.stderr`. Their keyword arguments are its options:
`max_teacher_requests=500` is `--max-teacher-requests 500`.

The package for other platforms than Linux has no program. There, `load` runs a classifier's ONNX
file.
"""

from comd._benchmarks import JudgeScores, Scores, Similarity, evaluate
from comd._commands import label, predict, preview, report, run
from comd._datasets import ExportedDataset, export_dataset
from comd._errors import ComdError, DatasetError, ImageError, ImageWarning
from comd._evaluation import ClassMetrics, Evaluation
from comd._loading import load
from comd._options import (
    EvaluateOptions,
    InferenceOptions,
    LabelOptions,
    LoadOptions,
    PredictOptions,
    RunOptions,
    TaskOptions,
    TrainingOptions,
)
from comd._process import executable
from comd._results import Labeling, Prediction, Report
from comd._settings import (
    AnsweringSettings,
    EndpointSettings,
    InstructionsSettings,
    PlanSettings,
    StudentSettings,
    VerdictSettings,
)
from comd._student import Student

__all__ = [
    "AnsweringSettings",
    "ClassMetrics",
    "ComdError",
    "DatasetError",
    "EndpointSettings",
    "EvaluateOptions",
    "Evaluation",
    "ExportedDataset",
    "ImageError",
    "ImageWarning",
    "InferenceOptions",
    "InstructionsSettings",
    "JudgeScores",
    "LabelOptions",
    "Labeling",
    "LoadOptions",
    "PlanSettings",
    "PredictOptions",
    "Prediction",
    "Report",
    "RunOptions",
    "Scores",
    "Similarity",
    "Student",
    "StudentSettings",
    "TaskOptions",
    "TrainingOptions",
    "VerdictSettings",
    "evaluate",
    "executable",
    "export_dataset",
    "label",
    "load",
    "predict",
    "preview",
    "report",
    "run",
]
