"""`comd-dev bench encoder` with OpenVINO: SmolVLM's vision encoder and projector at one tile.

int8 is NNCF's static quantization for transformers, calibrated on other images than those that are
measured. Converted models are kept beside the model's folder, as FOLDER.PRECISION.xml.
"""

import pathlib

import numpy
import openvino
import torch
import transformers
from PIL import Image

import measuring

CALIBRATION_IMAGES = 16
VERSION = "OpenVINO " + openvino.get_version().split("-")[0]


class Encoder(torch.nn.Module):
    """The vision model without its padding mask, which a full tile does not need."""

    def __init__(self, folder):
        super().__init__()
        model = transformers.AutoModel.from_pretrained(folder, dtype=torch.float32)
        self.vision, self.connector = model.vision_model, model.connector

    def forward(self, pixels):
        embeddings = self.vision.embeddings
        hidden = embeddings.patch_embedding(pixels).flatten(2).transpose(1, 2)
        hidden = hidden + embeddings.position_embedding.weight
        for layer in self.vision.encoder.layers:
            hidden = layer(hidden, None)
        return self.connector(self.vision.post_layernorm(hidden))


def pixel_values(processor, paths):
    return [processor([Image.open(path)], return_tensors="np").pixel_values[0] for path in paths]


def converted(chosen, processor, precision):
    """The model in OpenVINO's format: `float` or `int8`."""
    path = pathlib.Path(f"{chosen.model}.{precision}.xml")
    if path.exists():
        return path
    if precision == "int8":
        import nncf

        others = sorted(pathlib.Path(chosen.images[0]).parent.iterdir())[-CALIBRATION_IMAGES:]
        model = nncf.quantize(
            openvino.Core().read_model(converted(chosen, processor, "float")),
            nncf.Dataset(pixel_values(processor, others)),
            subset_size=len(others),
            model_type=nncf.ModelType.TRANSFORMER,
            advanced_parameters=nncf.AdvancedQuantizationParameters(disable_bias_correction=True),
        )
    else:
        example = torch.from_numpy(pixel_values(processor, chosen.images[:1])[0])
        with torch.no_grad():
            program = torch.export.export(Encoder(chosen.model).eval(), (example,))
        model = openvino.convert_model(program)
        model.reshape(list(example.shape))
    openvino.save_model(model, path, compress_to_fp16=False)
    return path


def compiled(path, precision, threads):
    """Whatever is not quantized in int8 is computed in bf16, if the CPU has it."""
    core = openvino.Core()
    has_bf16 = "BF16" in core.get_property("CPU", "OPTIMIZATION_CAPABILITIES")
    floats = "bf16" if precision == "bf16" or (precision == "int8" and has_bf16) else "f32"
    settings = {"INFERENCE_NUM_THREADS": threads, "INFERENCE_PRECISION_HINT": floats}
    return core.compile_model(path, "CPU", settings)


def compiled_encoder(chosen, processor, precision):
    path = converted(chosen, processor, "int8" if precision == "int8" else "float")
    return compiled(path, precision, chosen.threads)


def main():
    parser = measuring.options(__doc__)
    parser.add_argument("--model", required=True)
    parser.add_argument("images", nargs="+")
    chosen = parser.parse_args()
    processor = transformers.AutoProcessor.from_pretrained(chosen.model).image_processor
    pixels = pixel_values(processor, chosen.images)
    model = compiled_encoder(chosen, processor, chosen.precision)

    def encode(model):
        return numpy.concatenate([model(image)[0] for image in pixels]).astype(numpy.float64)

    found = encode(model)
    rates = [len(pixels) / measuring.seconds(encode, model) for _ in range(chosen.runs)]
    memory = measuring.peak_memory_bytes()
    exact = (
        found if chosen.precision == "f32" else encode(compiled_encoder(chosen, processor, "f32"))
    )
    norms = numpy.linalg.norm(found, axis=-1) * numpy.linalg.norm(exact, axis=-1)
    cosine = float(((found * exact).sum(-1) / norms).mean())
    measuring.tell(
        "encoder", "img/s", rates, chosen, VERSION, cosine=cosine, peak_memory_bytes=memory
    )


if __name__ == "__main__":
    main()
