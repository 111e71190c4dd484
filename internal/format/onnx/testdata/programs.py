#!/usr/bin/env python3
"""Writes programs/*.onnx: small networks as scikit-learn, Keras and PyTorch export them, and
programs/FAMILY.json with what onnxruntime says of some records. programs_test.go compares.

Run: programs.py sklearn   (needs scikit-learn, skl2onnx, onnxruntime)
     programs.py keras     (needs tensorflow-cpu, tf2onnx, onnxruntime)
     programs.py pytorch   (needs torch, onnx, onnxruntime)
"""
import json
import os
import sys

os.environ["TF_CPP_MIN_LOG_LEVEL"] = "3"

import numpy as np
import onnxruntime

DIR = os.path.join(os.path.dirname(os.path.abspath(__file__)), "programs")
RECORDS = 4
TOKENS = 20
random = np.random.RandomState(7)


def sklearn():
    from sklearn.compose import make_column_transformer
    from sklearn.linear_model import LinearRegression, LogisticRegression
    from sklearn.neural_network import MLPClassifier, MLPRegressor
    from sklearn.pipeline import make_pipeline
    from sklearn.preprocessing import MinMaxScaler, StandardScaler
    from sklearn.tree import DecisionTreeClassifier
    from skl2onnx import to_onnx
    from skl2onnx.common.data_types import FloatTensorType

    x = (random.randn(80, 4) * [1, 3, 0.5, 2] + [0, 1, -2, 3]).astype(np.float32)
    three = (x[:, 0] + x[:, 1] > 1).astype(int) + (x[:, 2] > -2)
    named, two, value = np.array(["cat", "dog", "eel"])[three], x[:, 0] > 0, x @ [1, -2, 3, 0.5]
    net = {"hidden_layer_sizes": (6,), "max_iter": 30, "random_state": 0}
    scalers = make_column_transformer((StandardScaler(), [0, 3]), (MinMaxScaler(), [2]))
    for name, model, y in [
        ("linear_regression", LinearRegression(), np.c_[value, x[:, 0]]),
        ("logistic_regression", LogisticRegression(), two.astype(int)),
        ("logistic_regression_3", LogisticRegression(), named),
        ("mlp_classifier", MLPClassifier(**net), two.astype(int)),
        ("mlp_regressor", MLPRegressor(activation="tanh", **net), value),
        ("pipeline", make_pipeline(StandardScaler(), MLPClassifier(**net)), named),
        ("column_transformer", make_pipeline(scalers, LinearRegression()), value),
        ("decision_tree", DecisionTreeClassifier(max_depth=2), named),
    ]:
        model.fit(x, y)
        yield name, to_onnx(model, x[:1]).SerializeToString(), {"classes": [str(c) for c in getattr(model, "classes_", [])]}
    model = LogisticRegression().fit(x, two)
    yield "float64", to_onnx(model, x[:1].astype(float), options={"zipmap": False}).SerializeToString(), {"classes": ["0", "1"]}
    model = make_pipeline(StandardScaler(), LinearRegression()).fit(x, value)
    columns = ["age", "income", "visits", "rate"]
    yield "named_columns", to_onnx(model, initial_types=[(c, FloatTensorType([None, 1])) for c in columns]).SerializeToString(), {"columns": columns}


def keras():
    import keras
    import tensorflow as tf
    import tf2onnx
    from keras import layers as L

    keras.utils.set_random_seed(1)
    text = L.Input((7,)), L.Embedding(TOKENS, 5)
    for name, layers in {
        "dense": [L.Input((6,)), L.Dense(8, "relu"), L.BatchNormalization(), L.Dropout(0.2), L.Dense(3, "softmax")],
        "cnn": [L.Input((10, 8, 3)), L.Rescaling(1 / 255, offset=-0.5), L.Conv2D(4, 3, activation="relu"), L.MaxPooling2D(),
                L.Conv2D(5, 3, padding="same", strides=2), L.ReLU(6), L.Flatten(), L.Dense(3)],
        "any_size": [L.Input((None, None, 1)), L.SeparableConv2D(4, 3, activation="swish"), L.GlobalAveragePooling2D(), L.Dense(2, "sigmoid")],
        "upsampling": [L.Input((3, 4, 2)), L.UpSampling2D(), L.Conv2DTranspose(3, 2, strides=2), L.GlobalMaxPooling2D()],
        "autoencoder": [L.Input((4, 3, 2)), L.Flatten(), L.Dense(4, "relu"), L.Dense(24), L.Reshape((4, 3, 2))],
        "segments": [L.Input((4, 3, 2)), L.Conv2D(4, 3, padding="same", activation="relu"), L.Conv2D(3, 1, activation="sigmoid")],
        "lstm": [L.Input((6, 3)), L.LSTM(4, return_sequences=True), L.LSTM(3), L.Dense(2)],
        "bidirectional": [L.Input((6, 3)), L.Bidirectional(L.LSTM(3)), L.Dense(2)],
        "text": [*text, L.GlobalAveragePooling1D(), L.Dense(1, "sigmoid")],
        "text_cnn": [*text, L.Conv1D(4, 3, activation="relu"), L.GlobalMaxPooling1D(), L.Dense(1)],
        "gru": [L.Input((6, 3)), L.GRU(3)],
    }.items():
        model = keras.Sequential(layers)
        model.set_weights([w + 0.2 * random.rand(*w.shape).astype(w.dtype) if w.size else w for w in model.get_weights()])
        spec = [tf.TensorSpec(model.inputs[0].shape, model.inputs[0].dtype, name="input")]
        file, _ = tf2onnx.convert.from_function(tf.function(lambda x: model(x, training=False), input_signature=spec), input_signature=spec, opset=15)
        yield "keras_" + name, file.SerializeToString(), {}


def pytorch():
    import io
    import torch
    from torch import nn

    class Recurrent(nn.Module):
        def __init__(self, cell, pick, **settings):
            super().__init__()
            self.cell, self.pick, self.head = cell(3, 4, **settings), pick, nn.Linear(8 if settings.get("bidirectional") else 4, 2)

        def forward(self, x):
            return self.head(self.pick(*self.cell(x)))

    torch.manual_seed(1)
    for name, model in {
        "lstm": Recurrent(nn.LSTM, lambda y, h: y[:, -1], batch_first=True),
        "gru": Recurrent(nn.GRU, lambda y, h: h[-1], batch_first=True),
        "rnn": Recurrent(nn.RNN, lambda y, h: y.mean(1), batch_first=True, bidirectional=True),
    }.items():
        file = io.BytesIO()
        torch.onnx.export(model.eval(), torch.zeros(1, 5, 3), file, dynamo=False, input_names=["x"], dynamic_axes={"x": {0: "n"}})
        yield "pytorch_" + name, file.getvalue(), {}


def said(file, more):
    """What onnxruntime says of random records, with the shape of one, and more that is known of it."""
    session = onnxruntime.InferenceSession(file)
    inputs = session.get_inputs()
    shape = [d if isinstance(d, int) else 9 for d in inputs[0].shape[1:]] if len(inputs) == 1 else [len(inputs)]
    records = random.randint(0, TOKENS, [RECORDS, *shape]) if "_text" in file else random.randn(RECORDS, *shape).round(3)
    records = records.astype(float if inputs[0].type == "tensor(double)" else np.float32)
    columns = [records] if len(inputs) == 1 else np.split(records, len(inputs), axis=1)
    y = session.run(None, {i.name: column for i, column in zip(inputs, columns)})[-1]
    if isinstance(y, list):  # a map from class to probability for each record
        y = [list(row.values()) for row in y]
    return {**more, "shape": shape, "input": records.ravel().tolist(), "output": np.float64(y).round(7).ravel().tolist()}


def main(family):
    os.makedirs(DIR, exist_ok=True)
    all = {}
    for name, file, more in globals()[family]():
        path = os.path.join(DIR, name + ".onnx")
        with open(path, "wb") as f:
            f.write(file)
        all[name] = said(path, more)
    with open(os.path.join(DIR, family + ".json"), "w") as f:
        json.dump(all, f, separators=(",", ":"))
        f.write("\n")


if __name__ == "__main__":
    if len(sys.argv) != 2 or sys.argv[1] not in ("sklearn", "keras", "pytorch"):
        sys.exit(__doc__)
    main(sys.argv[1])
