"""Compares comd's benchmark metrics with VLMEvalKit's, on generated pairs of answer and reply.

    python3 scripts/compare_scorers.py VLMEVALKIT --comd COMD
    python3 scripts/compare_scorers.py VLMEVALKIT --rows 40 \\
        --golden Tests/Fixtures/Evaluation/vlmevalkit.jsonl

VLMEVALKIT is a checkout of open-compass/VLMEvalKit, or its package folder. Both programs read the
same tables. Each row's credit and each table's total are compared; for replies that VLMEvalKit
would pass to a judge model, only the total without a judge is. --golden writes the tables with
VLMEvalKit's results and prompts, for VLMEvalKitTests.

Needs pandas, pillow and tqdm.
"""

import argparse
import contextlib
import io
import json
import random
import subprocess
import sys
import tempfile
from pathlib import Path
from unittest.mock import Mock

from PIL import Image

import vlmevalkit

PHRASES = [
    "red",
    "dog",
    "Oak Street",
    "12 May",
    "Miller & Sons",
    "two",
    "2",
    "ten cats",
    "none left",
    "a cat",
    "the U.S.A.",
    "t-shirt",
    "3.5",
    "1,000",
    "50%",
    "$4.99",
    "10:30",
    "x < 3",
    "C++",
    "and/or",
    "(blue)",
    "café",
    "Straße",
    "ΟΔΟΣ",
    "İzmir",
    "红色",
    "yes",
    "No",
    "it's",
    "e.g. this",
]
NUMBERS = ["0", "0.0", "1", "14", "0.14", "14%", "-5", "100", "1e3", "2014", "1,200", "0x10", ".5"]
LETTER_REPLIES = [
    "{0}",
    "{0}.",
    "({0})",
    "**{0}**",
    "{0}. {text}",
    "{text}",
    "It is {text}.",
    "{text} or {other}",
    "Answer: {0}",
    "{low}",
    "The answer is {0}.",
    "the answer is **{low}**, as you can see here",
    "The answer is {text}",
    "{0} or {1}",
    "{0} is wrong",
    "A dog is there",
    "I choose {0} because it fits the image best",
    "答案是{0}",
    "\\boxed{{{0}}}",
    "Z",
    "Z, {text}",
    "I cannot tell.",
    "Not {1}.\nThe correct answer is {0}",
    "{0}\n\nThe image shows it.",
]
YES_NO_REPLIES = [
    "{0}",
    "{0}.",
    "{0}, it is.",
    "I think {0}",
    "**{0}**",
    "{0}-one",
    "{0}/{1}",
    "{0}, not {1}",
    "'{0}'",
    "Maybe",
    "{0}:",
    "There are 1,000,{0}",
    "({0})",
    "{0}!{0}",
    "It is\n{0}",
    "not sure",
]
MME_CATEGORIES = [
    "OCR",
    "artwork",
    "celebrity",
    "color",
    "count",
    "existence",
    "landmark",
    "position",
    "posters",
    "scene",
    "code_reasoning",
    "commonsense_reasoning",
    "numerical_calculation",
    "text_translation",
]
draw = random.Random(1)


def varied(text):
    """The text in another spelling that a model might use."""
    for _ in range(draw.randrange(3)):
        at = draw.randrange(len(text) + 1)
        text = draw.choice(
            [
                *(text.upper(), text.lower(), text + ".", f"The {text}", f" {text}\n", f'"{text}"'),
                *(text.replace(" ", "  "), text.replace("'", "", 1), f"{text}, {text}"),
                text[:at] + draw.choice("-,./ ?x1é\t") + text[at:],
                text[:at] + text[at + 1 :] if len(text) > 2 else text,
            ]
        )
    return text


def short_rows(name, count):
    from vlmeval.dataset.utils import vqa_eval

    constants = vqa_eval._process_digit_article.__code__.co_consts
    contractions = [text for text in constants if isinstance(text, str) and "'" in text]
    for _ in range(count):
        pool = draw.sample(PHRASES, 3)
        if "TextVQA" in name and draw.random() < 0.3:
            pool[0] = draw.choice(contractions)
        elif "ChartQA" in name and draw.random() < 0.7:
            pool[0] = draw.choice(NUMBERS)
        reply, answer = varied(pool[0]), pool[0]
        if "TextVQA" in name:
            answer = [draw.choice([text, text, varied(text)]) for text in draw.choices(pool, k=10)]
        elif name.startswith(("DocVQA", "InfoVQA", "OCRBench")) or draw.random() < 0.2:
            answer = pool[: draw.randint(1, 3)]
        if "ChartQA" in name and draw.random() < 0.5:
            with contextlib.suppress(ValueError):
                reply = f"{float(pool[0]) * draw.choice([0.94, 0.95, 1, 1.05, 1.06]):g}"
                reply += draw.choice(["", "", "%", " %"])
        yield dict(question="What?", answer=str(answer)), reply


def choice_rows(name, count):
    for number in range(count // 3 if "MMBench" in name else count):
        choices = draw.sample(PHRASES, draw.randint(2, 5))
        right = draw.choice(choices)
        row = dict(question=draw.choice(["Which?", "哪个?"]), hint=draw.choice(["", "Look."]))
        is_careful = draw.random() < 0.5
        for turn in range(len(choices) if "MMBench" in name else 1):
            shown = dict(zip("ABCDE", choices[turn:] + choices[:turn], strict=False))
            answer = next(letter for letter in shown if shown[letter] == right)
            said, other = answer if draw.random() < 0.8 else draw.choice("AB"), draw.choice("AB")
            reply = draw.choice(LETTER_REPLIES[: 6 if is_careful else None]).format(
                said, other, low=said.lower(), text=shown[said], other=shown[other]
            )
            yield row | shown | dict(index=number + turn * 10**6, answer=answer), reply


def yes_no_rows(name, count):
    for number in range(count // 2 * 2):
        answer = draw.choice(["Yes", "No"])
        said = draw.choice([answer, answer.lower(), answer.upper(), "yes", "no"])
        subsets = ",".join(draw.sample(["random", "popular", "adversarial"], draw.randint(1, 3)))
        category = MME_CATEGORIES[number // 2 % 14] if name == "MME" else subsets
        row = dict(question="Is it?", answer=answer, category=category)
        # MME's score has no judge-free counterpart in comd's output, so its replies are clear.
        reply = draw.choice(YES_NO_REPLIES[: 4 if name == "MME" else None])
        yield row | dict(image_path=f"{number // 2}.png"), reply.format(said, "no")


def prompts(data, name):
    """The first rows as VLMEvalKit words them for each model family."""
    from vlmeval.vlm.llava.llava import LLaVA
    from vlmeval.vlm.smolvlm import SmolVLM

    for _, row in data.data.head(6).iterrows():
        row["image_path"] = "0.png"
        message = data.build_prompt(row)
        found = dict(standard=message[-1]["value"], LLaVA=message[-1]["value"])
        llava = LLaVA.__new__(LLaVA)
        llava.dump_image = lambda *_: ["0.png"]
        if llava.use_custom_prompt(name):
            found["LLaVA"] = llava.build_prompt(row, name)[-1]["value"]
        smol = SmolVLM.__new__(SmolVLM)
        smol.processor = Mock(side_effect=InterruptedError)
        with contextlib.suppress(InterruptedError):
            smol.generate_inner(message, name)
        # For the others, comd's output says that its prompt differs.
        if not name.startswith(("TextVQA", "ChartQA", "DocVQA")):
            found["SmolVLM"] = smol.processor.call_args.kwargs["text"]
        yield found


def reference(name, count):
    """Writes a table, and returns its replies with VLMEvalKit's results."""
    from vlmeval.dataset.image_mcq import ImageMCQDataset
    from vlmeval.dataset.image_vqa import ImageVQADataset, OCRBench
    from vlmeval.dataset.image_yorn import ImageYORNDataset
    from vlmeval.smp import dump

    kind, generate = {
        "MMStar": (ImageMCQDataset, choice_rows),
        "MMBench_DEV_EN": (ImageMCQDataset, choice_rows),
        "MME": (ImageYORNDataset, yes_no_rows),
        "POPE": (ImageYORNDataset, yes_no_rows),
        "OCRBench": (OCRBench, short_rows),
    }.get(name, (ImageVQADataset, short_rows))
    rows, replies = zip(*generate(name, count), strict=True)
    # A category for each row makes both programs report the row's credit.
    rows = [dict(index=n, image_path="0.png", category=f"r{n}") | row for n, row in enumerate(rows)]
    if name == "OCRBench":
        kinds = ["Handwritten Mathematical Expression Recognition", "Doc-oriented VQA"]
        rows = [row | dict(category=draw.choice(kinds)) for row in rows]
    vlmevalkit.write_table(f"{name}.tsv", rows)
    data = vlmevalkit.dataset(kind, name)
    dump(data.data.assign(prediction=replies), f"model_{name}.tsv")
    result = data.evaluate(f"model_{name}.tsv", nproc=1)
    found = dict(name=name, table=Path(f"{name}.tsv").read_text(), replies=replies, categories={})
    if name == "OCRBench":
        found["accuracy"] = result["Final Score"] / len(rows)
    elif name == "MME":
        found["mme"] = result["perception"][0] + result["reasoning"][0]
    elif name == "POPE":
        found["accuracy"] = result["acc"][0] / 100
    else:
        scale = 1 if kind is ImageMCQDataset else 100
        found["accuracy"] = result["Overall"][0] / scale
        judged = needs_judge(rows, replies) if kind is ImageMCQDataset else set()
        found["categories"] = {
            row["category"]: result[row["category"]][0] / scale
            for row in rows
            if row["category"] in result and row["index"] not in judged
        }
    return found | dict(prompts=list(prompts(data, name))), rows


def needs_judge(rows, replies):
    """The questions with a reply in which VLMEvalKit's rules find no choice."""
    from vlmeval.utils.matching_util import can_infer

    return {
        row["index"] % 10**6
        for row, reply in zip(rows, replies, strict=True)
        if can_infer(reply, {key: row[key] for key in "ABCDE" if key in row}) in (False, "Z")
    }


def agrees(comd, expected, rows):
    name = expected["name"]
    with open("replies.jsonl", "w") as file:
        for row, reply in zip(rows, expected["replies"], strict=True):
            print(json.dumps(dict(id=row["index"], answer=reply)), file=file)
    command = [comd, "eval", f"{name}.tsv", "--predictions", "replies.jsonl", "--json"]
    found = json.loads(subprocess.run(command, check=True, stdout=subprocess.PIPE).stdout)
    different = [
        key
        for key, credit in expected["categories"].items()
        if abs(found["by_category"][key] - credit) > 1e-9
    ]
    for key in different[:5]:
        print(f"  {rows[int(key[1:])]}, reply {expected['replies'][int(key[1:])]!r}")
    theirs = expected.get("accuracy", expected.get("mme"))
    ours = found["mme_score" if name == "MME" else "exact_matching"]
    compared = len(expected["categories"])
    print(
        f"{name}: {len(rows)} rows; total {ours:.6f}, VLMEvalKit {theirs:.6f}"
        + (f"; same credit for {compared - len(different)} of {compared}" if compared else "")
    )
    return not different and abs(ours - theirs) < 1e-9


def main():
    parser = argparse.ArgumentParser(description=__doc__.split("\n")[0])
    parser.add_argument("vlmevalkit", type=Path)
    parser.add_argument("--comd", type=Path)
    parser.add_argument("--golden", type=Path)
    parser.add_argument("--rows", type=int, default=2000)
    options = parser.parse_args()
    comd = options.comd and options.comd.resolve()
    names = "TextVQA_VAL DocVQA_VAL InfoVQA_VAL ChartQA_TEST OCRVQA_TEST GQA_TestDev_Balanced"
    names += " OCRBench MMStar MMBench_DEV_EN POPE MME"
    lines, is_same = [dict(generator="scripts/compare_scorers.py")], True
    with tempfile.TemporaryDirectory() as folder:
        vlmevalkit.load(options.vlmevalkit.resolve(), folder)
        with contextlib.chdir(folder):
            Image.new("RGB", (8, 8)).save("0.png")
            for name in names.split():
                with contextlib.redirect_stdout(io.StringIO()):
                    expected, rows = reference(name, options.rows)
                lines.append(expected)
                is_same &= not comd or agrees(comd, expected, rows)
    if options.golden:
        options.golden.write_text("".join(json.dumps(line) + "\n" for line in lines))
    sys.exit(not is_same)


if __name__ == "__main__":
    main()
