"""`comd predict` with a classifier, beside its ONNX export in ONNX Runtime and OpenVINO.

All go from JPEG files to answers, in turns. The peers decode with Pillow's `draft`, and run one
image on each thread, which is faster for them than threads within an image. Their int8 is NNCF's
static quantization for transformers, calibrated on other images, and ONNX Runtime's dynamic one.
The time for loading a model is measured with one image, and subtracted.
"""

import concurrent.futures
import json
import pathlib
import shutil
import statistics
import subprocess
import tempfile
import threading

import numpy
import onnxruntime
from PIL import Image, ImageOps

import measuring

CALIBRATION_IMAGES = 64


class Export:
    """An ONNX file of `comd export --no-resize`, used as its metadata says."""

    def __init__(self, path):
        self.path = path
        metadata = onnxruntime.InferenceSession(path).get_modelmeta().custom_metadata_map
        self.labels = json.loads(metadata["labels"])
        self.side = int(metadata["image_size"])

    def pixels(self, file):
        image = Image.open(file)
        image.draft("RGB", (self.side, self.side))
        image = ImageOps.exif_transpose(image).convert("RGB")
        return numpy.array(image.resize((self.side, self.side), Image.BICUBIC))[None]

    def answer(self, outputs):
        """`outputs` are the logits, then the probabilities of each head."""
        heads = zip(self.labels.values(), outputs[1:], strict=True)
        return [labels[probabilities.argmax()] for labels, probabilities in heads]


def onnx_runtime(export, precision):
    path = export.path
    if precision == "int8":
        from onnxruntime import quantization

        path = path.with_suffix(".int8.onnx")
        # Without VNNI, sums of 8-bit products can saturate.
        quantization.quantize_dynamic(
            export.path, path, op_types_to_quantize=["MatMul"], per_channel=True, reduce_range=True
        )
    options = onnxruntime.SessionOptions()
    options.intra_op_num_threads = 1
    session = onnxruntime.InferenceSession(path, options)
    return lambda pixels: session.run(None, {"images": pixels})


def open_vino(export, calibration, threads):
    import nncf
    import openvino

    core = openvino.Core()
    model = core.read_model(export.path)
    model.reshape([1, export.side, export.side, 3])
    model = nncf.quantize(
        model,
        nncf.Dataset([export.pixels(file) for file in calibration]),
        subset_size=len(calibration),
        model_type=nncf.ModelType.TRANSFORMER,
        advanced_parameters=nncf.AdvancedQuantizationParameters(disable_bias_correction=True),
    )
    settings = {"INFERENCE_NUM_THREADS": threads, "NUM_STREAMS": threads}
    compiled, own = core.compile_model(model, "CPU", settings), threading.local()

    def infer(pixels):
        if not hasattr(own, "request"):
            own.request = compiled.create_infer_request()
        return list(own.request.infer(pixels).values())

    return infer


def peer(export, infer, threads):
    def predict(folder):
        with concurrent.futures.ThreadPoolExecutor(threads) as pool:
            files = sorted(folder.iterdir())
            return list(pool.map(lambda file: export.answer(infer(export.pixels(file))), files))

    return predict


def comd(chosen, student, scratch):
    def predict(folder):
        out = pathlib.Path(tempfile.mkdtemp(dir=scratch), "answers.jsonl")
        command = ["predict", student, folder, "--out", out, "--threads", str(chosen.threads)]
        subprocess.run([chosen.comd, *command], check=True, capture_output=True)
        return [fields(json.loads(line)["answer"]) for line in out.read_text().splitlines()]

    return predict


def fields(answer):
    return list(answer.values()) if isinstance(answer, dict) else [answer]


def folders(files, scratch):
    """The first image alone, the images as they are, and the same enlarged to 12 megapixels."""
    made = {name: scratch / name for name in ("one", "as they are", "12 megapixels")}
    for folder in made.values():
        folder.mkdir()
    shutil.copy(files[0], made["one"])
    noise = numpy.random.default_rng(0).normal(0, 4, (3000, 4000, 1)).astype(numpy.int16)
    for file in files:
        shutil.copy(file, made["as they are"])
        # With a sensor's noise, the files have a camera's size of about 3 MB.
        large = numpy.asarray(Image.open(file).convert("RGB").resize((4000, 3000), Image.BILINEAR))
        noisy = Image.fromarray((large + noise).clip(0, 255).astype(numpy.uint8))
        noisy.save(made["12 megapixels"] / file.name, quality=92)
    return made


def main():
    parser = measuring.options(__doc__)
    parser.add_argument("--comd", required=True)
    parser.add_argument("--timed", type=int, default=60, help="images in a timed run")
    parser.add_argument("--checked", type=int, default=300, help="images whose answers are checked")
    parser.add_argument("student")
    parser.add_argument("task", type=pathlib.Path, help="a folder with train/ and test.jsonl")
    chosen = parser.parse_args()
    rows = [json.loads(line) for line in (chosen.task / "test.jsonl").read_text().splitlines()]
    rows = sorted(rows, key=lambda row: row["image"])[: chosen.checked]
    files = [chosen.task / row["image"] for row in rows]
    with tempfile.TemporaryDirectory() as name:
        scratch = pathlib.Path(name)
        # Outside its run's folder, the student finds no stored features.
        student, path = shutil.copytree(chosen.student, scratch / "student"), scratch / "model.onnx"
        subprocess.run(
            [chosen.comd, "export", student, "--no-resize", "--out", path],
            check=True,
            capture_output=True,
        )
        export, threads = Export(path), chosen.threads
        calibration = sorted((chosen.task / "train").iterdir())[:CALIBRATION_IMAGES]
        engines = {
            "comd": comd(chosen, student, scratch),
            "ONNX Runtime, int8": peer(export, onnx_runtime(export, "int8"), threads),
            "OpenVINO, int8": peer(export, open_vino(export, calibration, threads), threads),
        }
        inputs, times = folders(files[: chosen.timed], scratch), {}
        for _ in range(chosen.runs):
            for size, folder in inputs.items():
                for engine, predict in engines.items():
                    times.setdefault((engine, size), []).append(measuring.seconds(predict, folder))
        engines["ONNX Runtime, f32"] = peer(export, onnx_runtime(export, "f32"), threads)
        checked = scratch / "checked"
        checked.mkdir()
        for file in files:
            shutil.copy(file, checked)
        answers = {engine: numpy.array(predict(checked)) for engine, predict in engines.items()}
    truth = numpy.array([fields(row["answer"]) for row in rows])
    for engine, found in answers.items():
        result = {
            "engine": engine,
            "accuracy": round(100 * (found == truth).mean(), 2),
            "same_as_comd": round(100 * (found == answers["comd"]).all(1).mean(), 2),
        }
        for size in list(inputs)[1:] if (engine, "one") in times else []:
            start = statistics.median(times[engine, "one"])
            rates = sorted(
                (chosen.timed - 1) / (seconds - start) for seconds in times[engine, size]
            )
            result[size] = [round(x, 2) for x in (statistics.median(rates), rates[0], rates[-1])]
        print(json.dumps(result), flush=True)


if __name__ == "__main__":
    main()
