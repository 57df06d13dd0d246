"""Loads a vision-language model with its PEFT adapter, and saves the adapter."""

import contextlib
import json
import re
import tempfile
import warnings
from collections.abc import Iterator
from inspect import signature
from pathlib import Path
from typing import Any, NamedTuple

import peft
import torch
import transformers

from comd._engine import devices
from comd._engine.errors import (
    EngineError,
    InsufficientMemoryError,
    SetupError,
    UnsupportedModelError,
    first_line,
    notices,
)

ADAPTER_CONFIG = "adapter_config.json"
ADAPTER_WEIGHTS = "adapter_model.safetensors"
# transformers sees no other files, and so neither code nor pickles.
DATA_SUFFIXES = {".json", ".jinja", ".model", ".safetensors", ".txt"}
# transformers has accessors for the encoder and the decoder, but none for what connects them.
PROJECTOR_NAME = re.compile("projector|connector|merger|embed_vision")
# A larger projector would dominate the all-reduce: Qwen3-VL-2B's is six times as large as LoRA.
PROJECTOR_PARAMETERS_MAX = 30_000_000


class TrainingOptions(NamedTuple):
    """What is trained. A model that has an adapter keeps its rank and its target modules."""

    rank: int
    alpha: float
    # The names of the decoder's linear layers that get LoRA; None for all.
    target_modules: list[str] | None = None
    # If this is false, only the projector is trained, whatever its size.
    trains_lora: bool = True
    # Beside LoRA, if it is small. vLLM does not load an adapter that has the projector in it.
    trains_projector: bool = True
    gradient_checkpointing: bool = False


class TrainedParameter(NamedTuple):
    name: str
    value: Any
    is_projector: bool


class Model:
    """A model on a device.

    Attributes:
        network: the model of transformers, with PEFT's layers in it.
        trained: the projector's parameters, then those of LoRA. It is empty for inference.
    """

    def __init__(
        self, folder: Path, device: Any, precision: str, training: TrainingOptions | None = None
    ) -> None:
        """Loads a folder that has a model and, if it is fine-tuned, an adapter.

        Raises:
            EngineError: the model is not supported, needs another package, or is too large.
        """
        if precision == "bf16" and not devices.supports_bf16(device):
            notices.warning("the device has no bf16, so the model runs in f32")
            precision = "f32"
        self.device = device
        self.precision = precision
        self.dtype = torch.bfloat16 if precision == "bf16" else torch.float32
        self.trained: list[TrainedParameter] = []
        self.uses_checkpointing = False
        with explaining_errors(), base_model_files(folder) as base:
            self.processor = load_processor(base)
            self.network = load_network(base, device, self.dtype)
            self.peft_model = add_adapter(self.network, folder, training)
        self.network.eval()
        for layer in self.network.modules():
            # Otherwise each adapter would copy its input to f32, and keep that for its gradient.
            if isinstance(layer, peft.tuners.tuners_utils.BaseTunerLayer):
                layer.cast_input_dtype_enabled = False
        self.tokenizer = self.processor.tokenizer
        text_config = self.network.config.get_text_config()
        self.context_length: int = getattr(text_config, "max_position_embeddings", 1 << 20)
        if training:
            self.trained = select_trained(self.network, training)

    def autocast(self) -> Any:
        """The context of every forward pass. Adapters have f32 weights, but not f32 matmuls."""
        return torch.autocast(self.device.type, torch.bfloat16, enabled=self.precision == "bf16")

    def enable_checkpointing(self) -> None:
        decoder = self.network.get_decoder()
        # With reentrant checkpointing, adapters may get no gradient.
        decoder.activation_checkpointing_enable({"use_reentrant": False})
        for layer in decoder.modules():
            # A layer checkpoints only in training mode. `train()` would also turn dropout on.
            if isinstance(layer, transformers.GradientCheckpointingLayer):
                layer.training = True
        self.uses_checkpointing = True

    def save_adapter(self, folder: Path) -> None:
        """Writes the same bytes on every worker. The program adds the name of the base model."""
        self.peft_model.save_pretrained(folder, save_embedding_layers=False)
        (folder / "README.md").unlink(missing_ok=True)
        config = json.loads((folder / ADAPTER_CONFIG).read_text())
        config["base_model_name_or_path"] = None
        if isinstance(config["target_modules"], list):
            config["target_modules"].sort()
        (folder / ADAPTER_CONFIG).write_text(json.dumps(config, indent=2, sort_keys=True))

    def save_merged(self, folder: Path) -> None:
        """Writes the weights and the config. This model cannot be used afterward."""
        if self.peft_model is None:
            raise UnsupportedModelError("it has no adapter to merge")
        self.peft_model.merge_and_unload(safe_merge=True).save_pretrained(folder)


def check_config(folder: Path) -> None:
    """Finds an unsupported model from its small files, before its weights are downloaded."""
    with explaining_errors(), base_model_files(folder) as base:
        load_config(base)
        load_processor(base)


@contextlib.contextmanager
def base_model_files(folder: Path) -> Iterator[Path]:
    """Links to the data files, without the adapter: transformers would follow it to its base."""
    with tempfile.TemporaryDirectory(prefix="comd-model-") as links:
        for file in folder.iterdir():
            if file.suffix in DATA_SUFFIXES and file.name not in (ADAPTER_CONFIG, ADAPTER_WEIGHTS):
                refuse_references(file)
                Path(links, file.name).symlink_to(file.absolute())
        yield Path(links)


def refuse_references(file: Path) -> None:
    """Some settings make transformers load a model or a kernel from elsewhere, unchecked."""

    def check(members: dict[str, Any]) -> dict[str, Any]:
        for key, value in members.items():
            names_kernel = "_implementation" in key and "/" in str(value)
            if names_kernel or key.startswith("audio_tokenizer"):
                raise UnsupportedModelError(f"{key} in {file.name} refers to files from elsewhere")
        return members

    if file.name.endswith("config.json"):
        json.loads(file.read_text(), object_hook=check)


@contextlib.contextmanager
def explaining_errors() -> Iterator[None]:
    try:
        yield
    except EngineError:
        raise
    except ImportError as error:
        raise SetupError(f"the model needs another package: {first_line(error)}") from error
    except Exception as error:
        if devices.is_out_of_memory(error):
            raise InsufficientMemoryError(
                "the model's weights do not fit on the device. Use a smaller model, or stop other "
                "programs that use the device"
            ) from error
        if devices.is_machine_fault(error):
            raise devices.machine_fault(error) from error
        raise UnsupportedModelError(
            f"transformers {transformers.__version__} cannot load it: {first_line(error)}"
        ) from error


def load_config(folder: Path) -> Any:
    if not (folder / "config.json").exists():
        raise UnsupportedModelError("it has no config.json")
    model_type = json.loads((folder / "config.json").read_text()).get("model_type")
    if model_type not in transformers.CONFIG_MAPPING:
        raise UnsupportedModelError(
            f"transformers {transformers.__version__} does not have the model type {model_type!r}, "
            "and comd never runs remote code. Upgrade transformers, or use a model in its format"
        )
    config = transformers.AutoConfig.from_pretrained(folder, trust_remote_code=False)
    architecture = transformers.MODEL_FOR_IMAGE_TEXT_TO_TEXT_MAPPING.get(type(config), None)
    if architecture is None or config.is_encoder_decoder:
        raise UnsupportedModelError(f"{model_type} is not a decoder-only vision-language model")
    if "mm_encoder_outputs" not in signature(architecture.forward).parameters:
        raise UnsupportedModelError(f"{model_type} does not take precomputed image features")
    if getattr(config, "quantization_config", None):
        raise UnsupportedModelError("it is quantized: use its original weights")
    return config


def load_processor(folder: Path) -> Any:
    processor = transformers.AutoProcessor.from_pretrained(folder, trust_remote_code=False)
    if not hasattr(processor, "image_processor"):
        raise UnsupportedModelError("it has no image processor")
    # Pillow's resizing is the one that the native engine implements.
    processor.image_processor = transformers.AutoImageProcessor.from_pretrained(
        folder, trust_remote_code=False, backend="pil"
    )
    processor.chat_template = processor.chat_template or processor.tokenizer.chat_template
    if not processor.chat_template:
        raise UnsupportedModelError("it has no chat template: use its instruction-tuned version")
    if processor.tokenizer.pad_token is None:
        processor.tokenizer.pad_token = processor.tokenizer.eos_token
    if isinstance(processor, transformers.LlavaProcessor) and processor.patch_size is None:
        set_image_token_count(processor, load_config(folder))
    return processor


def set_image_token_count(processor: Any, config: Any) -> None:
    """Takes from a LLaVA model's config what its processor needs to count an image's tokens.

    Older checkpoints and the built-in models have no processor_config.json that says so.
    """
    processor.patch_size = config.vision_config.patch_size
    processor.vision_feature_select_strategy = config.vision_feature_select_strategy
    has_class_token = not config.vision_config.model_type.startswith("siglip")
    processor.num_additional_image_tokens = int(has_class_token)


def load_network(folder: Path, device: Any, dtype: Any) -> Any:
    config = load_config(folder)
    require_safetensors(folder)
    network, loading = transformers.AutoModelForImageTextToText.from_pretrained(
        folder,
        config=config,
        dtype=dtype,
        device_map={"": device},
        output_loading_info=True,
        trust_remote_code=False,
        use_kernels=False,
        use_safetensors=True,
    )
    if loading["missing_keys"]:
        # transformers has filled them with random numbers, and with others on each worker.
        raise UnsupportedModelError(f"its files lack the tensor {min(loading['missing_keys'])}")
    return network.requires_grad_(False)


def require_safetensors(folder: Path) -> None:
    names = {file.name for file in folder.glob("*.safetensors")}
    if not names:
        raise UnsupportedModelError("its weights are not safetensors, and comd loads no pickles")
    for index in folder.glob("*.index.json"):
        shards = set(json.loads(index.read_text())["weight_map"].values())
        if "safetensors" in index.name and not shards <= names:
            raise UnsupportedModelError(f"{index.name} names a file that the model does not have")


def add_adapter(network: Any, folder: Path, training: TrainingOptions | None) -> Any:
    """Adds the folder's adapter to the network or, for training, a new one that is all zeros."""
    if (folder / ADAPTER_CONFIG).exists():
        if not (folder / ADAPTER_WEIGHTS).exists():
            raise UnsupportedModelError(f"it has no {ADAPTER_WEIGHTS}, and comd loads no pickles")
        with warnings.catch_warnings():
            # PEFT would continue without the tensors that it does not find.
            warnings.filterwarnings("error", ".*missing adapter keys")
            peft_model = peft.PeftModel.from_pretrained(
                network, str(folder), is_trainable=training is not None, torch_device="cpu"
            )
        if training and differs(peft_model, training):
            notices.warning(
                "the student's adapter is trained further, so finetune.lora is not used"
            )
        return peft_model
    if training is None:
        return None
    projector = projector_modules(network)
    is_trained = not training.trains_lora or (training.trains_projector and is_small(projector))
    config = peft.LoraConfig(
        r=training.rank,
        lora_alpha=training.alpha,
        target_modules=decoder_layers(network, training.target_modules),
        modules_to_save=sorted(projector) if projector and is_trained else None,
    )
    peft_model = peft.get_peft_model(network, config)
    # The program draws the initial values, so that they are the same on all devices.
    for name, parameter in network.named_parameters():
        if ".lora_" in name:
            torch.nn.init.zeros_(parameter)
    return peft_model


def differs(peft_model: Any, training: TrainingOptions) -> bool:
    """Whether an existing adapter has other settings than a new one would get."""
    config = peft_model.active_peft_config
    targets = {name.rpartition(".")[2] for name in peft_model.base_model.targeted_module_names}
    has_targets = training.target_modules is None or targets == set(training.target_modules)
    return not has_targets or config.r != training.rank or config.lora_alpha != training.alpha


def decoder_layers(network: Any, wanted: list[str] | None) -> list[str]:
    """The full names of the decoder's linear layers. The encoder may have the same short names."""
    decoder = set(network.get_decoder().modules()) - {network.get_output_embeddings()}
    layers = {
        name: name.rpartition(".")[2]
        for name, module in network.named_modules()
        if module in decoder and isinstance(module, torch.nn.Linear)
    }
    if missing := set(wanted or ()) - set(layers.values()):
        raise UnsupportedModelError(
            f"its decoder has no layer {min(missing)}: remove finetune.lora.target_modules"
        )
    return [name for name, short_name in layers.items() if wanted is None or short_name in wanted]


def projector_modules(network: Any) -> dict[str, Any]:
    """The outermost modules of the projector, by name."""
    decoder = set(network.get_decoder().modules())
    found: dict[str, Any] = {}
    for name, module in network.named_modules():
        is_inside = any(name.startswith(outer + ".") for outer in found)
        # PEFT cannot save a list as a whole.
        is_list = isinstance(module, torch.nn.ModuleList)
        is_named = PROJECTOR_NAME.search(name) and module not in decoder
        if is_named and not is_inside and not is_list and list(module.parameters()):
            found[name] = module
    return found


def is_small(projector: dict[str, Any]) -> bool:
    count = sum(value.numel() for module in projector.values() for value in module.parameters())
    return bool(count <= PROJECTOR_PARAMETERS_MAX)


def select_trained(network: Any, training: TrainingOptions) -> list[TrainedParameter]:
    """Freezes what is not trained, and returns the rest."""
    projector = []
    lora = []
    for name, value in network.named_parameters():
        if not value.requires_grad:
            continue
        plain_name = name.replace(".modules_to_save", "").replace(".default", "")
        if ".lora_" in name:
            lora.append(TrainedParameter(plain_name, value, is_projector=False))
        elif PROJECTOR_NAME.search(name):
            projector.append(TrainedParameter(plain_name, value, is_projector=True))
    size = sum(parameter.value.numel() for parameter in projector)
    if not training.trains_lora:
        if not projector:
            raise UnsupportedModelError("it has no trainable projector: remove the captions")
        lora = []
    elif not training.trains_projector or size > PROJECTOR_PARAMETERS_MAX:
        projector = []
    network.requires_grad_(False)
    for parameter in projector + lora:
        parameter.value.requires_grad_(True)
    return projector + lora
