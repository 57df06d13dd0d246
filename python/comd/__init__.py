"""Distill a large vision-language model into a small one.

`load` returns a student to call on images. Each other function runs the `comd` command of the
same name, relays its progress to `sys.stderr`, and returns its JSON output. Further keyword
arguments are that command's options:
`max_teacher_requests=500` is `--max-teacher-requests 500`, and `no_calibration=True` is
`--no-calibration`.
"""

from comd._commands import predict, preview, report, run
from comd._datasets import DatasetError, ExportedDataset, export_dataset
from comd._process import ComdError, executable
from comd._results import Prediction, Report
from comd._student import ImageError, Student, load

__all__ = [
    "ComdError",
    "DatasetError",
    "ExportedDataset",
    "ImageError",
    "Prediction",
    "Report",
    "Student",
    "executable",
    "export_dataset",
    "load",
    "predict",
    "preview",
    "report",
    "run",
]
