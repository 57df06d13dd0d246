"""An exported classifier in ONNX Runtime, against the same student in the program."""

import contextlib
import functools
import io
import json
import multiprocessing
import os
import pickle
import subprocess
import sys
import tempfile
import unittest
import unittest.mock
from pathlib import Path

import comd
import launcher
import stored_teacher
from comd._heads import most_probable
from comd._images import png_of_pixels
from comd._processors import cgroup_quotas
from support import CHOICES, CLASSIFIER_TASK, needs, pixels_of

WEBGPU = "WebGpuExecutionProvider"


@functools.cache
def has_webgpu():
    code = f"import comd; comd.load('gpu.onnx', providers=['{WEBGPU}'])"
    return subprocess.run([sys.executable, "-c", code], capture_output=True).returncode == 0


def in_f32(student):
    """Makes f32 the student's own precision, so that neither side rounds weights or activations."""
    card = student / "comd_task.json"
    card.write_text(json.dumps(json.loads(card.read_text()) | {"precision": "f32"}))
    return student


def export(student, file, *options):
    launcher.call("comd", "export", student, "--out", file, *options)
    return file


def field(number, content):
    """A Protocol Buffers field with a length. Appended to a message, it adds to or replaces one."""

    def varint(value):
        return bytes([value]) if value < 128 else bytes([value & 127 | 128]) + varint(value >> 7)

    return varint(number << 3 | 2) + varint(len(content)) + content


def with_metadata(file, key, value):
    entry = field(1, key.encode()) + field(2, value.encode())
    Path("edited.onnx").write_bytes(Path(file).read_bytes() + field(14, entry))
    return "edited.onnx"


@needs("onnxruntime")
class OnnxTests(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        folder = cls.enterClassContext(tempfile.TemporaryDirectory())
        cls.enterClassContext(contextlib.chdir(folder))
        cls.enterClassContext(contextlib.redirect_stderr(io.StringIO()))
        launcher.call("comd", "shapes", "tutorial", "--out", ".")
        cls.student = in_f32(comd.run(**CLASSIFIER_TASK).student)
        cls.exports = [
            export(cls.student, "a.onnx"),
            export(cls.student, "gpu.onnx", "--no-resize"),
        ]
        cls.files = sorted(map(str, Path("photos").iterdir()))[:40]

    def assert_same(self, student, exports, images):
        """Both are in f32, so logits differ only by rounding, and by rare pixels in resizing."""
        with comd.load(student) as program:
            expected = program(images)
        for file in exports:
            for found, wanted in zip(comd.load(file)(images), expected, strict=True):
                with self.subTest(file=file, image=wanted.image):
                    self.assertIsNone(wanted.error)
                    self.assertEqual((found.image, found.answer), (wanted.image, wanted.answer))
                    self.assertAlmostEqual(found.confidence, wanted.confidence, delta=0.003)
                    for name, value in (wanted.probabilities or {}).items():
                        self.assertAlmostEqual(found.probabilities[name], value, delta=value / 20)

    def test_answers_and_calibrated_confidences_are_those_of_the_program(self):
        self.assert_same(self.student, self.exports, self.files)
        self.assertEqual(comd.load("a.onnx").choices, CHOICES)

    def test_fine_patterns_of_any_size_are_resized_as_in_the_program(self):
        import numpy

        random = numpy.random.default_rng(0)
        sizes = [(1, 1), (20, 30), (48, 48), (48, 200), (375, 500), (900, 100), (100, 20)]
        noise = [random.integers(0, 2, (*size, 3), dtype="uint8") * 255 for size in sizes]
        self.assert_same(self.student, self.exports, noise)

    def test_files_are_decoded_as_in_the_program(self):
        import numpy
        from PIL import Image

        image = Image.open(self.files[0]).convert("RGB")
        noise = numpy.random.default_rng(0).integers(0, 2, (300, 400, 3), dtype="uint8") * 255
        Image.fromarray(noise).save("scaled.jpg", quality=100)
        exif = Image.Exif()
        exif[0x0112] = 6
        image.resize((130, 60)).save("rotated.jpg", exif=exif)
        image.convert("CMYK").save("cmyk.jpg")
        translucent = image.copy()
        translucent.putalpha(Image.linear_gradient("L").resize(image.size))
        translucent.save("alpha.png")
        image.convert("P").save("palette.gif", transparency=0)
        gray = Image.fromarray(numpy.asarray(image)[:, :, 1].astype("uint16") * 257)
        gray.save("gray.png")
        gray.save("inverted.tif", tiffinfo={262: 0})
        gray.save("keyed.png", transparency=gray.getpixel((0, 47)))
        image.save("exif.png", exif=b"Exif\0\0garbagegarbage")
        names = "scaled.jpg rotated.jpg cmyk.jpg alpha.png palette.gif gray.png inverted.tif"
        in_memory = [translucent, numpy.asarray(translucent), Path("gray.png").read_bytes()]
        self.assert_same(
            self.student, self.exports[:1], [*names.split(), "keyed.png", "exif.png", *in_memory]
        )

    def test_a_students_own_pixel_mapping_is_applied(self):
        import numpy

        options = {"pixel_range": (1000, 5095), "alpha": "ignore"}
        student = in_f32(comd.run(**CLASSIFIER_TASK, **options, dir="mapped").student)
        colors = pixels_of(self.files[0]).astype("uint16") * 16 + 1000
        Path("gray16.png").write_bytes(png_of_pixels(colors[:, :, :1], 1))
        Path("color16.png").write_bytes(png_of_pixels(colors, 1))
        hidden = numpy.dstack([pixels_of(self.files[1]), numpy.zeros((48, 48), "uint8")])
        Path("band.png").write_bytes(png_of_pixels(hidden, 1))
        file = export(student, "mapped.onnx")
        self.assert_same(student, [file], [colors, hidden, "gray16.png", "band.png"])
        with self.assertRaisesRegex(comd.ImageError, "pass the array"):
            comd.load(file)("color16.png")

    def test_a_document_of_a_schema_is_that_of_the_program(self):
        tags = {"type": "array", "items": {"enum": CHOICES}, "uniqueItems": True, "maxItems": 2}
        fields = {"ground": {"enum": CHOICES}, "wet": {"type": "boolean"}, "tags": tags}
        rows = [line.split(",") for line in Path("labels.csv").read_text().split()[1:]]
        documents = {
            Path("photos", image).read_bytes(): json.dumps(
                {"ground": ground, "wet": ground == "water", "tags": [ground]}
            )
            for image, ground in rows
        }
        task = CLASSIFIER_TASK | {"images": [*documents], "choices": None, "dir": "schema"}
        with stored_teacher.serving(documents, otherwise="") as url:
            schema = {"type": "object", "properties": fields}
            student = in_f32(comd.run(**task | {"teacher": url}, schema=schema).student)
        self.assert_same(student, [export(student, "schema.onnx")], self.files)
        self.assertIsNone(comd.load("schema.onnx").choices)

    def test_a_bad_image_keeps_its_place_and_a_reused_buffer_its_contents(self):
        def frames():
            buffer = pixels_of(self.files[0]).copy()
            for file in self.files:
                buffer[:] = pixels_of(file)
                yield buffer

        student = comd.load("a.onnx")
        answers = list(student.predict(self.files))
        self.assertEqual(list(student.predict(frames())), answers)
        truncated = Path(self.files[0]).read_bytes()[:100]
        with self.assertWarnsRegex(comd.ImageWarning, "4 of 6"):
            found = student.predict([self.files[0], "no.png", b"", truncated, None, self.files[1]])
        self.assertEqual(list(found), [answers[0], None, None, None, None, answers[1]])

    def test_a_student_works_after_close_after_pickling_and_in_other_processes(self):
        student = comd.load("a.onnx", threads=2)
        expected = student(self.files[0])
        for method in ("fork", "spawn"):
            with multiprocessing.get_context(method).Pool(1) as pool:
                self.assertEqual(pool.apply_async(student, self.files[:1]).get(120), expected)
        student.close()
        self.assertEqual(student(self.files[0]), expected)
        self.assertEqual(pickle.loads(pickle.dumps(student))(self.files[0]), expected)

    def test_mistakes_get_their_remedies(self):
        Path("half.onnx").write_bytes(Path("a.onnx").read_bytes()[:1000])
        Path("other.onnx").write_bytes(Path("a.onnx").read_bytes().replace(b"comd_f", b"what_f"))
        for file, options, error, message in [
            ("none.onnx", {}, comd.ComdError, "there is no file"),
            ("half.onnx", {}, comd.ComdError, "cannot load"),
            ("other.onnx", {}, comd.ComdError, "export the student again"),
            ("a.onnx", {"providers": ["CUDA"]}, comd.ComdError, "no provider 'CUDA', only .*CPU"),
            ("a.onnx", {"providers": WEBGPU}, TypeError, "takes a list"),
            ("a.onnx", {"fallback": "teacher"}, TypeError, "fallback does not apply"),
            (self.student, {"providers": [WEBGPU]}, TypeError, "only to a file of `comd export`"),
        ]:
            with self.assertRaisesRegex(error, message):
                comd.load(file, **options)

    def test_a_strangers_metadata_is_refused_with_a_remedy(self):
        nested = '{"fields": {"a": ' * 300 + '{"one_of": [1]}' + "}}" * 300
        for key, value in [
            ("answer", "[" * 100_000),
            ("answer", nested),
            ("answer", '{"one_of": ["only"]}'),
            ("labels", "{}"),
            ("calibration", '{"slope": "steep", "offset": 0}'),
            ("image_size", "1000000"),
            ("pixel_range", "1-0"),
        ]:
            refused = self.assertRaisesRegex(comd.ComdError, "export it again")
            with self.subTest(key=key, value=value[:20]), refused:
                comd.load(with_metadata("gpu.onnx", key, value))(self.files[0])

    def test_a_file_that_refers_to_another_is_refused(self):
        tensor = field(13, field(1, b"location") + field(2, b"secret.bin"))
        in_subgraph = field(1, field(5, field(6, field(5, tensor))))
        for graph in (field(5, tensor), in_subgraph):
            Path("external.onnx").write_bytes(Path("a.onnx").read_bytes() + field(7, graph))
            with self.assertRaisesRegex(comd.ComdError, "refers to external data"):
                comd.load("external.onnx")

    @needs("pillow_heif")
    def test_a_heic_file_is_read_without_registering_its_plugin(self):
        import pillow_heif
        from PIL import Image

        pillow_heif.from_pillow(Image.open(self.files[0]).convert("RGB")).save("a.heic", quality=-1)
        student = comd.load("a.onnx")
        self.assertEqual(student("a.heic").answer, student(self.files[0]).answer)

    def test_the_threads_are_those_that_the_process_may_use(self):
        with (
            unittest.mock.patch("os.cpu_count", return_value=64),
            unittest.mock.patch("os.sched_getaffinity", return_value={5}),
        ):
            [session] = comd.load("a.onnx")._backend.sessions.values()
        self.assertEqual(session.get_session_options().intra_op_num_threads, 1)

    def test_it_needs_neither_the_program_nor_a_module_that_only_unix_has(self):
        code = """
import os, sys
sys.modules.update(dict.fromkeys(["fcntl", "grp", "pty", "pwd", "resource", "termios"]))
del os.fork, os.getuid
import comd
print(comd.load("a.onnx")("photos/000.png").answer)
comd.load("runs/first/student")
"""
        environment = os.environ | {"PATH": ""}
        done = launcher.call(sys.executable, "-c", code, env=environment, check=False)
        self.assertIn(done.stdout.strip(), CHOICES)
        self.assertIn("this needs the program comd", done.stderr)

    def test_the_code_of_the_guide_gives_one_answer(self):
        from PIL import Image

        Image.open(self.files[0]).convert("RGB").save("photo.jpg", quality=100)
        commands = launcher.code_blocks("docs/predict.md", "sh").splitlines()
        [command] = [line for line in commands if line.endswith(".onnx")]
        launcher.call("bash", "-c", command.replace("runs/classifier", "runs/first"))
        code = launcher.code_blocks("docs/predict.md", "python")
        code = code[: code.index("from datasets import")]
        lines = launcher.call(sys.executable, "-c", code).stdout.splitlines()
        self.assertEqual(lines, [lines[0]] * 2)

    def test_webgpu_runs_the_file_without_resizing_on_its_own(self):
        # Without a GPU, install Mesa's lavapipe, point VK_ICD_FILENAMES to its lvp_icd.x86_64.json,
        # and set ORT_WEBGPU_EP_ALLOW_SOFTWARE_ADAPTER=1.
        if not has_webgpu():
            self.skipTest("onnxruntime-ep-webgpu is not installed, or finds no device")
        on_gpu = comd.load("gpu.onnx", providers=[WEBGPU], cpu_fallback=False)
        expected = comd.load("gpu.onnx").predict(self.files)
        self.assertEqual(list(on_gpu.predict(self.files)), list(expected))
        with self.assertRaisesRegex(comd.ComdError, "--no-resize"):
            comd.load("a.onnx", providers=[WEBGPU], cpu_fallback=False)("photos/000.png")


class ProcessorTests(unittest.TestCase):
    def test_the_quotas_are_those_of_a_cgroup_and_its_ancestors(self):
        root = Path(self.enterContext(tempfile.TemporaryDirectory()))
        (root / "a/b").mkdir(parents=True)
        (root / "membership").write_text("1:cpu:/other\n0::/a/b\n")
        for folder, quota in {"": 50_000, "a": 250_000, "a/b": "max"}.items():
            (root / folder / "cpu.max").write_text(f"{quota} 100000\n")
        self.assertEqual(cgroup_quotas(root / "membership", root), [2, 1])
        self.assertEqual(cgroup_quotas(root / "missing", root), [])


class HeadTests(unittest.TestCase):
    def test_a_set_has_an_allowed_size_and_its_most_probable_members(self):
        part = json.loads('{"subset": ["a", "b", "c"], "min": 1, "max": 2}')
        for present, tags, probability in [
            ((0.6, 0.9, 0.8), ["b", "c"], 0.4 * 0.9 * 0.8),
            ((0.1, 0.3, 0.2), ["b"], 0.9 * 0.3 * 0.8),
        ]:
            answer = most_probable(part, ([1 - value, value] for value in present))
            self.assertEqual(answer[0], tags)
            self.assertAlmostEqual(answer[1], probability)
