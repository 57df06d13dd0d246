"""Distill a large vision-language model into a small one.

Each function runs the `comd` command of the same name, relays its progress to `sys.stderr`, and
returns its JSON output. Further keyword arguments are that command's options:
`max_teacher_requests=500` is `--max-teacher-requests 500`, and `no_calibration=True` is
`--no-calibration`.
"""

from comd._commands import predict, preview, report, run
from comd._datasets import DatasetError, ExportedDataset, export_dataset
from comd._process import ComdError, executable
from comd._results import Prediction, Report

__all__ = [
    "ComdError",
    "DatasetError",
    "ExportedDataset",
    "Prediction",
    "Report",
    "executable",
    "export_dataset",
    "predict",
    "preview",
    "report",
    "run",
]
