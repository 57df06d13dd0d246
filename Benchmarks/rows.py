"""The benchmark definitions. Each row is a workload, with comd, its peers and target ratios.

A side has variants, such as precisions. Each is run once, and the fastest is measured.

Both sides do the same work:

- Training is a forward and backward pass without an optimizer step. With LoRA, comd multiplies by
  the frozen weights in integers, so its gradient is less exact than the peer's.
- Prefill computes logits only for the last token. Decode excludes the prefill time.
- SmolVLM-256M's vision encoder has its real weights, and includes the projector. "Cosine" compares
  its image tokens with those of the same program in f32. OpenVINO's int8 is calibrated by NNCF.
- llama.cpp loads the same GGUF file, and CTranslate2 the same weights, dequantized and converted.
  llama.cpp encodes each image twice for a SmolVLM with one tile, and PyPI's build of its server
  uses at most AVX2.
- A model's "shape" has random weights. A VLM's throughput counts only text tokens, but its time
  includes the image.
"""

import dataclasses

import machine

OURS = "comd"
JUDGED = 64  # instructions, each in both orders
LENGTH, BATCH = 512, 2


@dataclasses.dataclass
class Side:
    """One program that runs a row's workload."""

    name: str
    program: str  # for comd, the subcommand of `bench`; for a peer, the script
    variants: list[str]
    options: list[str]
    aim: float = 0  # target for comd's throughput ÷ this peer's
    own: bool = False  # the peer is comd with other options


@dataclasses.dataclass
class Row:
    name: str
    work: str
    threads: int
    sides: list[Side]  # comd first
    key: str = "value"
    runs: int = 1  # timed runs of each process
    processes: int = 1  # peak memory is reported only for one process
    needs: list[str] = dataclasses.field(default_factory=list)  # required files


def all_rows(places, threads):
    """The rows in table order. `places` has the paths of models and images."""
    rows = []
    for count in sorted({1, threads}):
        rows += [training(count, precision, aim) for precision, aim in (("f32", 2.5), ("bf16", 2))]
    for model in places.language_models:
        rows.append(prefill(model, threads))
    for requests, aims in ((32, (4, 2.5)), (1, (1, 1))):
        rows += [decode(model, threads, requests, aims) for model in places.language_models]
    rows += [
        vision_tower(places.tower, threads),
        judging(places, threads),
        preprocessing(places.images),
    ]
    rows += encoder_rows(places, threads)
    for model in places.vlms:
        rows += vlm_rows(model, places.image, threads)
    rows.append(dispatching(threads))
    for workers in (2, 4):
        for size in (1, 20, 100):
            rows += [all_reduce(workers, size), all_reduce(workers, size, plain=True)]
    return rows


def training(threads, precision, aim):
    shape = ["--batch", str(BATCH), "--length", str(LENGTH)]
    peers = {"f32": ["f32"], "bf16": ["bf16", "bf16-autocast"]}
    return Row(
        f"train-{precision}-t{threads}",
        f"forward and backward, SmolLM2-135M's shape, {BATCH} × {LENGTH} tokens, {precision}",
        threads,
        [
            Side(OURS, "train", [precision], ["--shape", "smollm2-135m", *shape]),
            Side("PyTorch", "torch_train.py", peers[precision], shape, aim),
        ],
    )


def generating_sides(work, model, options, aims):
    ours = ["--model", model.gguf, *options]
    converted = ["--model", model.converted, *options]
    return [
        Side(OURS, work, ["f32", "bf16", "int8"], ours),
        Side("llama.cpp", "llama_generate.py", ["q", "q-flash"], [work, *ours], aims[0]),
        Side(
            "CTranslate2",
            "ct2_generate.py",
            ["float32", "bfloat16", "int16", "int8", "int8_float32", "int8_bfloat16"],
            [work, *converted],
            aims[1],
        ),
    ]


def prefill(model, threads):
    return Row(
        f"prefill-{model.name}-t{threads}",
        f"prefill of {LENGTH} tokens, {model.title}",
        threads,
        generating_sides("prefill", model, ["--length", str(LENGTH)], (4, 1.2)),
        runs=3,
        needs=[model.gguf],
    )


def decode(model, threads, requests, aims):
    prompt, generate = (32, 32) if requests > 1 else (32, 64)
    options = ["--requests", requests, "--prompt", prompt, "--generate", generate]
    return Row(
        f"decode-{requests}-{model.name}-t{threads}",
        f"decode, batch size {requests}, {generate} tokens each, {model.title}",
        threads,
        generating_sides("decode", model, [str(option) for option in options], aims),
        key="generating",
        runs=1 if requests > 1 else 3,
        needs=[model.gguf],
    )


def vision_tower(tower, threads):
    options = ["--tower", tower, "--side", "224", "--batch", "8"]
    return Row(
        f"vision-t{threads}",
        "8 images of 224 px through the DINOv2-derived tower",
        threads,
        [
            Side(OURS, "vision", ["f32", "bf16"], options),
            Side("PyTorch", "torch_vision.py", ["f32", "bf16"], options, 2),
        ],
        runs=3,
        needs=[tower],
    )


def has_bf16():
    return any("bf16" in name for name in machine.description()["abilities"])


def encoder_rows(places, threads):
    """The real SmolVLM-256M at one tile: its encoder in each precision, answers, training."""
    own, needs = ["--model", places.smolvlm], [places.smolvlm, places.image]
    precisions = [("f32", "f32"), *[("bf16", "bf16")] * has_bf16(), ("w8a8", "int8")]
    encoders = [
        Row(
            f"encoder-{ours}",
            f"4 photographs through SmolVLM-256M's vision encoder, one tile, {ours}",
            threads,
            [
                Side(OURS, "encoder", [ours], own + places.photographs[:4]),
                Side(
                    "OpenVINO", "openvino_encoder.py", [theirs], own + places.photographs[:4], 1.2
                ),
            ],
            runs=3,
            needs=needs,
        )
        for ours, theirs in precisions
    ]
    asked = ["--prompt", "What is in the image? Answer with one word.", *places.photographs]
    gguf = ["--model", places.smolvlm + "-gguf"]
    answers = Row(
        "encoder-answer",
        "16 photographs at once through all of SmolVLM-256M, one tile, answers of 4 tokens",
        threads,
        [
            Side(OURS, "answer", ["w8a8"], own + asked),
            Side("OpenVINO", "openvino_answer.py", ["float", "int8"], own + asked, 1.3),
            Side("llama.cpp", "llama_answer.py", ["q8_0"], gguf + asked, 1.3),
        ],
        runs=1,
        needs=needs,
    )
    step = [*own, "--image", places.image, "--length", "16", "--batch", "2", "--train-vision"]
    floats = ["f32", *["bf16"] * has_bf16()]
    training = Row(
        "encoder-train",
        "forward and backward of all of SmolVLM-256M, two photographs, each with 16 tokens",
        threads,
        [
            Side(OURS, "train", floats, step),
            Side(
                "transformers", "torch_vlm.py", floats, ["train", *step], 1.5 if has_bf16() else 1.2
            ),
        ],
        runs=2,
        needs=needs,
    )
    return [*encoders, answers, training, lora_training(places.smolvlm, threads)]


def lora_training(model, threads):
    """A run caches the outputs of a frozen vision encoder, so neither side computes them here."""
    step = ["--model", model, "--lora", "16", "--length", "128", "--batch", "4"]
    floats = ["f32", *["bf16"] * has_bf16()]
    return Row(
        "lora",
        "forward and backward, LoRA, SmolVLM-256M's language model, 4 × 128 tokens, comd in w16a16",
        threads,
        [
            Side(OURS, "train", ["w16a16"], step),
            Side("transformers", "torch_vlm.py", floats, ["train", *step], 3.5),
            Side("comd in floats", "train", floats, step, 1, own=True),
        ],
        runs=3,
        needs=[model],
    )


def vlm_rows(model, image, threads):
    """Training, prefill and decode of a whole vision-language model."""
    # On a CPU without bf16, a single bf16 run takes minutes.
    bf16 = ["bf16"] * has_bf16()
    own, shown = ["--model", model.folder], ["--image", image]

    def row(work, title, options, aim, **more):
        trains_all = work == "train" and not model.uses_lora
        sides = [
            Side(OURS, work, ["f32" if trains_all else "w8a8", *bf16], own + options),
            Side("transformers", "torch_vlm.py", ["f32", *bf16], [work, *own, *options], aim),
            Side(
                "llama.cpp",
                "llama_server.py",
                ["q8_0"],
                [work, "--model", model.folder + "/gguf", *options],
                aim,
            ),
        ]
        sides = sides[: 2 if work == "train" else 3]
        return Row(
            f"vlm-{model.name}-{work}",
            f"{title}, {model.title}",
            threads,
            sides,
            needs=[model.folder, image],
            **more,
        )

    trained = ["--lora", "16", "--batch", "1"] if model.uses_lora else ["--batch", "2"]
    samples = "LoRA, one photograph" if model.uses_lora else "two photographs, each"
    answers = ["--requests", "32", "--prompt", "4", "--generate", "16"]
    return [
        row(
            "train",
            f"forward and backward, {samples} with 128 tokens",
            [*shown, "--length", "128", *trained],
            1.7,
        ),
        row("prefill", "prefill of a photograph and 128 tokens", [*shown, "--length", "128"], 3),
        row("decode", "decode, batch size 32, 16 tokens each", answers, 4, key="generating"),
    ]


def judging(places, threads):
    options = ["--model", places.judge, "--image", places.image, "--instructions", str(JUDGED)]
    return Row(
        f"judge-t{threads}",
        f"{JUDGED} instructions about one image judged in both orders, SmolLM2-135M VLM",
        threads,
        [
            Side(OURS, "judge", ["f32"], options),
            Side("comd without caches", "judge", ["f32"], [*options, "--no-caches"], 2, own=True),
        ],
        needs=[places.judge, places.image],
    )


def preprocessing(images):
    options = ["--images", images, "--count", "200", "--side", "336"]
    return Row(
        "image-t1",
        "200 JPEG files to CLIP's pixel values, 336 px",
        1,
        [
            Side(OURS, "image", ["f32"], options),
            Side("Pillow + NumPy", "pillow_image.py", ["f32"], options, 2),
        ],
        needs=[images],
    )


def dispatching(threads):
    options = ["--jobs", "20000", "--workers", "8"]
    return Row(
        "dispatch",
        "20,000 no-op jobs, 8 worker processes; comd is durable and encrypted",
        threads,
        [
            Side(OURS, "dispatch", ["f32"], options),
            Side("Ray", "ray_dispatch.py", ["f32"], options, 4),
        ],
        processes=8,
    )


def all_reduce(workers, mebibytes, plain=False):
    """gloo is always unencrypted."""
    options = ["--bytes", str(mebibytes << 20), "--workers", str(workers)]
    return Row(
        f"allreduce-{workers}x{mebibytes}" + ("-plain" if plain else ""),
        f"all-reduce of {mebibytes} MiB over {workers} processes of one machine, "
        + ("not encrypted" if plain else "comd encrypted"),
        workers,
        [
            Side(OURS, "allreduce", ["f32"], options + ["--plain"] * plain),
            Side("gloo", "gloo_allreduce.py", ["f32"], options, 2 if plain else 1.2),
        ],
        runs=15,
        processes=workers,
    )
