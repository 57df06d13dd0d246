"""AutoGluon's multimodal predictor, one for each field. Its preset fine-tunes MobileNetV3."""

import os

from autogluon.multimodal import MultiModalPredictor
from pandas import DataFrame


def train(paths, answers):
    for field, labels in DataFrame(answers).items():
        model = MultiModalPredictor(field, presets="medium_quality", path=f"models/{field}")
        model.fit(DataFrame({"image": paths, field: labels}), time_limit=360 // len(answers[0]))


def predict(paths):
    models = {field: MultiModalPredictor.load(f"models/{field}") for field in os.listdir("models")}
    columns = {field: model.predict(DataFrame({"image": paths})) for field, model in models.items()}
    return DataFrame(columns).to_dict("records")
