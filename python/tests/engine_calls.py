"""What the tests of the PyTorch engine need to make its calls in their own process."""

import atexit
import base64
import functools
import importlib.util
import shutil
import tempfile

from comd._engine.server import PROTOCOL_VERSION, Server
from launcher import TOP

if importlib.util.find_spec("peft"):
    import torch

    import tiny_models
    from comd._engine.images import given

FIXTURES = TOP / "Tests/Fixtures/Transformer"
NATIVE_FAMILIES = ["smolvlm", "qwen3-vl", "gemma3-vision", "internvl", "llava-chat"]
IMAGES = {
    name: base64.b64encode((FIXTURES / f"smolvlm/picture-{index}.png").read_bytes()).decode()
    for index, name in enumerate(["first", "second"])
}


def question(text, *images):
    parts = [{"type": "image", "image": name} for name in images]
    return [{"role": "user", "content": [*parts, {"type": "text", "text": text}]}]


EXAMPLES = [
    {"messages": question("what is it?", "first"), "answer": "a ring"},
    {"messages": question("how many are there?", "first"), "answer": "two"},
    {"messages": question("what do bees make?"), "answer": "honey"},
    {"messages": question("are they alike?", "second", "first"), "answer": "no"},
]


@functools.cache
def model_folders():
    other_families = tempfile.mkdtemp()
    atexit.register(shutil.rmtree, other_families)
    native = {name: FIXTURES / name for name in NATIVE_FAMILIES}
    return native | tiny_models.save_all(other_families)


def start(device, images=None):
    server = Server(on_progress=lambda: None, images=images or given(IMAGES))
    server.start(PROTOCOL_VERSION, "cpu", threads=1, host_bytes=2**34)
    server.device = device
    return server


def load_for_training(server, family, precision="f32", cache=None, **options):
    """Gives all adapters random weights, because A has no gradient while B is zero."""
    training = {"rank": 4, "alpha": 8} | options
    reply = server.load(model_folders()[family], precision, training, cache)
    noise = torch.randn(len(server.shared_weights), generator=torch.Generator().manual_seed(0))
    server.shared_weights += noise / 50
    return reply


def gradient(server, examples=EXAMPLES, has_new_weights=True, upcoming=()):
    reply = server.gradient(examples, upcoming, has_new_weights, is_validation=False)
    return reply, server.shared_gradient.clone()


def relative_error(found, expected):
    return float((found - expected).norm() / expected.norm())
