"""Logistic regression in scikit-learn, on the frozen features of the encoder $ENCODER."""

import os

import joblib
import torch
from PIL import Image
from sklearn.linear_model import LogisticRegression
from sklearn.multioutput import MultiOutputClassifier
from sklearn.pipeline import make_pipeline
from sklearn.preprocessing import StandardScaler
from transformers import AutoImageProcessor, AutoModel


@torch.inference_mode()
def features(paths):
    name, size = os.environ["ENCODER"], {"height": 224, "width": 224}
    processor = AutoImageProcessor.from_pretrained(name, size=size, do_center_crop=False)
    model = AutoModel.from_pretrained(name, dtype=torch.float32)
    model, rows = getattr(model, "vision_model", model), []
    for start in range(0, len(paths), 8):
        images = [Image.open(path).convert("RGB") for path in paths[start : start + 8]]
        output = model(**processor(images, return_tensors="pt"))
        rows.append(torch.cat([output.pooler_output, output.last_hidden_state.mean(1)], 1))
    return torch.cat(rows).numpy()


def train(paths, answers):
    heads = MultiOutputClassifier(LogisticRegression(C=0.1, max_iter=200))
    model = make_pipeline(StandardScaler(), heads)
    model.fit(features(paths), [list(answer.values()) for answer in answers])
    joblib.dump((model, list(answers[0])), "probe.joblib")


def predict(paths):
    model, fields = joblib.load("probe.joblib")
    return [dict(zip(fields, row, strict=True)) for row in model.predict(features(paths))]
