"""The code of a student's model card gives the pixels that comd computes."""

import json
import random
import re
import shutil
import subprocess
from pathlib import Path

import comd
from support import PROMPT, TaskTestCase, needs

SMOLVLM = Path(__file__).resolve().parents[2] / "Tests/Fixtures/Transformer/smolvlm"


class ModelCardTests(TaskTestCase):
    def answer(self, model, image):
        """The model is random, so its answer changes with any pixel."""
        image.save("image.png")
        command = ["comd", "generate", "--model", model, "--image", "image.png", "--prompt", "?"]
        options = ["--max-new-tokens", "48", "--precision", "f32"]
        return subprocess.run([*command, *options], capture_output=True, check=True).stdout

    @needs("PIL")
    @needs("numpy")
    def test_prepare_trims_and_pads_as_comd_does(self):
        from PIL import Image

        student = comd.run(
            teacher="teacher",
            student=str(SMOLVLM),
            images="new-photos",
            prompt=PROMPT,
            resolution="32:trimmed:padded",
            max_teacher_requests=60,
            workers=1,
        ).student
        text, card = Path(student, "README.md").read_text(), {}
        self.assertIn('backend="pil"', text)
        exec(re.search(r"```python\n(.*?)```", text, re.S)[1], card)
        path = Path(shutil.copytree(student, "plain"), "preprocessor_config.json")
        config = json.loads(path.read_text())
        del config["comd_trim"], config["comd_pad"]
        path.write_text(json.dumps(config))

        generator, unprepared = random.Random(1), 0
        for size in [(70, 9), (9, 50), (33, 33), (64, 70), (90, 80)]:
            page = Image.new("RGB", (90, 80), (250, 240, 230))
            page.putpixel((89, 79), (0, 0, 0))
            content = Image.frombytes("RGB", size, generator.randbytes(3 * size[0] * size[1]))
            page.paste(content, (generator.randint(0, 90 - size[0]), 0))
            expected = self.answer(student, page)
            self.assertEqual(self.answer("plain", card["prepare"](page)), expected, size)
            unprepared += self.answer("plain", page) != expected
        self.assertGreaterEqual(unprepared, 4)
