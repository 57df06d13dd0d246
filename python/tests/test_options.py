"""The typed keyword arguments, and how they reach the program."""

import inspect
import json
import subprocess
import sys
import unittest

import comd
import launcher
import references
from comd._options import flags
from comd._settings import SWITCHES


def options_of(command):
    """Returns the options of one of the program's commands, as keywords."""
    description = json.loads(launcher.call("comd", command, "--experimental-dump-help").stdout)
    return {
        argument["preferredName"]["name"].replace("-", "_")
        for argument in description["command"]["arguments"]
        if argument["shouldDisplay"] and argument["kind"] != "positional"
    }


class OptionTests(unittest.TestCase):
    def test_the_keywords_are_the_options_of_the_commands(self):
        not_options = {"model", "images", "label_column", "options", "providers", "cpu_fallback"}
        not_options |= {"questions", "format"}
        not_keywords = {"help", "version", "json", "images", "format"}
        not_keywords |= {"no_" + name for name in SWITCHES}
        for function, declaration, command, unavailable in [
            (comd.run, comd.RunOptions, "run", {"preview"}),
            (comd.preview, comd.RunOptions, "run", {"preview"}),
            (comd.label, comd.LabelOptions, "label", {"preview"}),
            (comd.predict, comd.PredictOptions, "predict", set()),
            (comd.evaluate, comd.EvaluateOptions, "eval", {"model", "data"}),
            (comd.load, comd.LoadOptions, "serve", {"stdio", "port", "host", "served_model_name"}),
        ]:
            keywords = {*inspect.signature(function).parameters, *declaration.__annotations__}
            options = options_of(command) - not_keywords - unavailable
            self.assertEqual(keywords - not_options, options, function.__name__)

    def test_the_generated_keywords_are_current(self):
        name = "python/comd/_settings.py"
        self.assertEqual((launcher.TOP / name).read_text(), references.generate(name, "comd"))

    def test_an_invalid_setting_is_named_by_its_keyword(self):
        with self.assertRaisesRegex(comd.ComdError, "`group_by`: only for a run with `prompt`"):
            comd.run(teacher=".", images=".", group_by="none")

    def test_python_values_are_written_as_the_program_reads_them(self):
        for name, value, expected in [
            ("teacher_price", (2, 0.5), ["--teacher-price=2,0.5"]),
            ("pixel_range", (0, 4095), ["--pixel-range=0-4095"]),
            ("recall", {"a": 0.9, "-b": 0.8}, ["--recall=a=0.9", "--recall=-b=0.8"]),
            ("choices", set("dbeac"), ['--choices="a","b","c","d","e"']),
            ("calibration", False, ["--no-calibration"]),
            ("pin", False, []),
            (
                "set",
                {"run": "a", "pretrain.betas": [0, 0.9]},
                ["--set=run=a", "--set=pretrain.betas=[0, 0.9]"],
            ),
            (
                "set",
                {"budget": None, "run": "null", "finetune.lora": True},
                ["--set=budget=null", '--set=run="null"', "--set=finetune.lora=true"],
            ),
            ("describe", {"a": "x", "b": None}, ["--describe=a=x"]),
            ("seed", 0, ["--seed=0"]),
            (
                "teacher_extra_body",
                {"seed": None, "store": False},
                ['--teacher-extra-body={"seed": null, "store": false}'],
            ),
        ]:
            self.assertEqual(list(flags({name: value})), expected)

    def test_a_wrong_keyword_or_pair_is_a_type_error(self):
        with self.assertRaisesRegex(TypeError, "did you mean 'learning_rate'"):
            comd.run(learningrate=1e-3)
        with self.assertRaisesRegex(TypeError, "teacher_price takes a pair"):
            comd.load("student", teacher_price=2)

    def test_the_module_imports_only_the_standard_library(self):
        code = "import sys; old = set(sys.modules); import comd; print(*set(sys.modules) - old)"
        modules = subprocess.check_output([sys.executable, "-c", code], text=True).split()
        packages = {name.partition(".")[0] for name in modules} - {"__mp_main__"}
        self.assertEqual(packages - sys.stdlib_module_names, {"comd"})
