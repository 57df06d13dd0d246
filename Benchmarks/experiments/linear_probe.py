"""The simplest alternative for fixed classes: logistic regression on DINOv2-small's features."""

import time

import torch
import transformers
from PIL import Image

MODEL = "facebook/dinov2-small"
SIDE = 126  # 9 x 9 patches


@torch.no_grad()
def features(paths, processor, model):
    """(images, 384), of unit length."""
    rows = []
    for start in range(0, len(paths), 32):
        images = [Image.open(path).convert("RGB") for path in paths[start : start + 32]]
        pixels = processor(images, return_tensors="pt").pixel_values
        rows.append(model(pixels).pooler_output)
    return torch.nn.functional.normalize(torch.cat(rows))


def classify(training, paths):
    """The class of each image, and the images per second. `training` is [(path, class)]."""
    processor = transformers.AutoImageProcessor.from_pretrained(
        MODEL, size={"height": SIDE, "width": SIDE}, do_center_crop=False
    )
    model = transformers.AutoModel.from_pretrained(MODEL, dtype=torch.float32).eval()
    classes = sorted({name for _, name in training})
    inputs = features([path for path, _ in training], processor, model)
    targets = torch.tensor([classes.index(name) for _, name in training])
    head = torch.nn.Linear(inputs.shape[1], len(classes))
    torch.nn.init.zeros_(head.weight)
    torch.nn.init.zeros_(head.bias)
    optimizer = torch.optim.AdamW(head.parameters(), lr=0.05, weight_decay=0.1)
    for _ in range(300):
        optimizer.zero_grad()
        torch.nn.functional.cross_entropy(head(inputs), targets).backward()
        optimizer.step()
    start = time.monotonic()
    best = head(features(paths, processor, model)).argmax(dim=1)
    return [classes[index] for index in best], len(paths) / (time.monotonic() - start)
