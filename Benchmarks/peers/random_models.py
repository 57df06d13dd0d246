"""Writes a full-size model with random weights, for all benchmarked programs.

usage: random_models.py smolvlm|qwen3-vl|qwen2.5 FOLDER COMD

FOLDER gets the Hugging Face format, and FOLDER/gguf the quantized files: Q8_0 for a VLM, Q4_K_M for
Qwen2.5. The tokenizer and chat template come from the tests' tiny models.
"""

import pathlib
import subprocess
import sys

import llama_cpp
import numpy
import safetensors.torch
import torch
import transformers

import gguf

FIXTURES = pathlib.Path(__file__).resolve().parents[2] / "Tests/Fixtures/Transformer"


def smolvlm(config, processor):
    """SmolVLM-256M; one tile per image."""
    config["scale_factor"], processor.image_seq_len = 4, 64
    config["vision_config"].update(
        hidden_size=768,
        intermediate_size=3072,
        num_hidden_layers=12,
        num_attention_heads=12,
        image_size=512,
        patch_size=16,
    )
    config["text_config"].update(
        vocab_size=49_280,
        hidden_size=576,
        intermediate_size=1536,
        num_hidden_layers=30,
        num_attention_heads=9,
        num_key_value_heads=3,
        head_dim=64,
        max_position_embeddings=8192,
    )
    edge = {"longest_edge": 512}
    processor.image_processor = transformers.SmolVLMImageProcessor(size=edge, max_image_size=edge)


def qwen3_vl(config, processor):
    """Qwen3-VL-2B; an image has at most 1024 × 1024 pixels."""
    config["vision_config"].update(
        depth=24,
        hidden_size=1024,
        intermediate_size=4096,
        num_heads=16,
        patch_size=16,
        out_hidden_size=2048,
        num_position_embeddings=2304,
        deepstack_visual_indexes=[5, 11, 17],
    )
    config["text_config"].update(
        vocab_size=151_936,
        hidden_size=2048,
        intermediate_size=6144,
        num_hidden_layers=28,
        num_attention_heads=16,
        num_key_value_heads=8,
        head_dim=128,
        max_position_embeddings=8192,
    )
    config["text_config"]["rope_parameters"].update(rope_theta=5e6, mrope_section=[24, 20, 20])
    pixels = {"shortest_edge": 1 << 16, "longest_edge": 1 << 20}
    processor.image_processor = transformers.Qwen2VLImageProcessor(size=pixels, patch_size=16)


def save_weights(config, file):
    with torch.device("meta"):
        model = getattr(transformers, config.architectures[0])(config)
    # Sampling billions of values takes minutes, and kernel speed does not depend on them.
    drawn = (0.02 * torch.randn(1_000_003, generator=torch.manual_seed(1))).bfloat16()
    tensors = {
        name: drawn.repeat(weight.numel() // len(drawn) + 1)[: weight.numel()].view(weight.shape)
        + ("norm" in name)
        for name, weight in model.named_parameters()
    }
    safetensors.torch.save_file(tensors, file, {"format": "pt"})


def quantize_file(file):
    """Quantizes a GGUF file's f16 matrices to Q8_0."""
    reader, kind = gguf.GGUFReader(file), gguf.GGMLQuantizationType
    writer = gguf.GGUFWriter(f"{file}.new", reader.fields["general.architecture"].contents())
    for name, field in reader.fields.items():
        if not name.startswith("GGUF.") and name != "general.architecture":
            writer.add_key_value(name, field.contents(), *field.types)
    for tensor in reader.tensors:
        if tensor.tensor_type == kind.F16:
            codes = gguf.quantize(tensor.data.astype(numpy.float32), kind.Q8_0)
            writer.add_tensor(tensor.name, codes, raw_dtype=kind.Q8_0)
        else:
            writer.add_tensor(tensor.name, tensor.data)
    writer.write_header_to_file()
    writer.write_kv_data_to_file()
    writer.write_tensors_to_file()
    writer.close()
    pathlib.Path(f"{file}.new").rename(file)


def save_model(config, processor, folder, comd):
    """Writes the Hugging Face format and GGUF in f16, and returns the GGUF files."""
    config.save_pretrained(folder)
    processor.save_pretrained(folder)
    save_weights(config, f"{folder}/model.safetensors")
    subprocess.run(
        [comd, "model", "convert", folder, "--gguf", "--precision=f16", f"--out={folder}/gguf"],
        check=True,
    )
    return list(pathlib.Path(folder, "gguf").glob("*.gguf"))


def save_qwen2_5(folder, comd):
    """Qwen2.5-0.5B. Like Qwen's own GGUF file, it stores the output layer separately."""
    config = transformers.Qwen2Config(
        architectures=["Qwen2ForCausalLM"],
        vocab_size=151_936,
        hidden_size=896,
        intermediate_size=4864,
        num_hidden_layers=24,
        num_attention_heads=14,
        num_key_value_heads=2,
        tie_word_embeddings=False,
    )
    tokenizer = transformers.AutoTokenizer.from_pretrained(FIXTURES / "qwen3")
    # Otherwise transformers appends it when loading, and the vocabulary outgrows the embedding.
    tokenizer.add_tokens("<|endoftext|>", special_tokens=True)
    (file,) = save_model(config, tokenizer, folder, comd)
    settings, quantized = llama_cpp.llama_model_quantize_default_params(), file.with_suffix(".new")
    settings.ftype = llama_cpp.LLAMA_FTYPE_MOSTLY_Q4_K_M
    if llama_cpp.llama_model_quantize(bytes(file), bytes(quantized), settings) != 0:
        sys.exit(f"llama.cpp cannot quantize {file}")
    quantized.rename(file)


def main(name, folder, comd):
    if name == "qwen2.5":
        return save_qwen2_5(folder, comd)
    small = transformers.AutoConfig.from_pretrained(FIXTURES / name)
    config, processor = small.to_dict(), transformers.AutoProcessor.from_pretrained(FIXTURES / name)
    {"smolvlm": smolvlm, "qwen3-vl": qwen3_vl}[name](config, processor)
    for file in save_model(type(small).from_dict(config), processor, folder, comd):
        quantize_file(file)


if __name__ == "__main__":
    main(*sys.argv[1:])
