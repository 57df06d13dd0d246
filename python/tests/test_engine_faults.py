"""Tests of how the PyTorch engine opens a GPU, and tells a faulty machine from a faulty model."""

import errno
import importlib.util
import unittest
import warnings
from unittest import mock

from comd._engine import devices, errors
from support import needs

if importlib.util.find_spec("peft"):
    import torch

    from comd._engine import models


@needs("peft")
class GPUTests(unittest.TestCase):
    def setUp(self):
        self.cuda = self.enterContext(mock.patch("torch.cuda"))
        self.cuda.device_count.return_value = 1
        self.cuda.mem_get_info.return_value = (60, 80)
        self.enterContext(mock.patch("torch.backends.cuda.is_built", return_value=True))
        self.ones = self.enterContext(mock.patch("torch.ones"))
        self.addCleanup(torch.backends.cuda.enable_cudnn_sdp, True)

    def test_the_allocator_is_limited_and_cudnn_plans_no_attention(self):
        device, _ = devices.open_device("cuda")
        share = self.cuda.set_per_process_memory_fraction.call_args.args[0]
        self.assertAlmostEqual(share, 0.95 * 60 / 80)
        self.assertEqual(devices.memory_budget(device, host_bytes=1000), 0.8 * 60)
        self.assertFalse(torch.backends.cuda.cudnn_sdp_enabled())

    def test_a_gpu_without_kernels_is_refused_with_the_whole_remedy_of_pytorch(self):
        remedy = 20 * "This GPU is too old for this build.\n" + "Install the build for CUDA 12.6."
        self.cuda.set_device.side_effect = lambda _: warnings.warn(remedy, stacklevel=1)
        self.ones.side_effect = torch.AcceleratorError("CUDA error: no kernel image is available")
        with self.assertRaises(errors.SetupError) as failure:
            devices.open_device("cuda")
        self.assertEqual(
            str(failure.exception),
            f"cuda fails: CUDA error: no kernel image is available\n{remedy}",
        )


@needs("peft")
class LoadingTests(unittest.TestCase):
    def test_only_the_faults_of_a_model_are_blamed_on_it(self):
        wrapped = OSError("the weights cannot be loaded")
        wrapped.__cause__ = OSError(errno.ESTALE, "Stale file handle")
        cases = [
            (OSError(errno.ENOSPC, "No space left on device"), errors.SetupError),
            (wrapped, errors.SetupError),
            (OSError("Input/output error (os error 5)"), errors.SetupError),
            (torch.AcceleratorError("uncorrectable ECC error encountered"), errors.SetupError),
            (torch.OutOfMemoryError("CUDA out of memory"), errors.InsufficientMemoryError),
            (OSError("it has no preprocessor_config.json"), errors.UnsupportedModelError),
            (ValueError("the shapes differ"), errors.UnsupportedModelError),
        ]
        for error, expected in cases:
            with self.subTest(error), self.assertRaises(expected), models.explaining_errors():
                raise error
