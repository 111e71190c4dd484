"""Times predictions of a ResNet-18 in float32 and int8, in lockstep and in onnxruntime, on one thread.

    python bench/int8_photos.py LOCKSTEP MODEL FOLDER

MODEL is a ResNet-18 that lockstep has fully fine-tuned at 224 pixels. FOLDER has one subfolder of JPEG files for each of
its classes, and no two files have the same name. onnxruntime runs the model's ONNX export, which it quantizes statically, with one scale for each filter.
The times include decoding and resizing the photos. They leave out the start of each program, which is measured by
predicting a single photo.
"""

import argparse
import json
import subprocess
import tempfile
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any

import numpy as np
import onnxruntime
from onnxruntime import quantization
from PIL import Image

SIDE, BATCH = 224, 8
MEAN, DEVIATION = np.array([0.485, 0.456, 0.406], np.float32), np.array([0.229, 0.224, 0.225], np.float32)
# onnxruntime chooses the scales of the activations from this many photos.
CALIBRATION_PHOTOS = 32

Predictor = Callable[[list[Path]], list[str]]


def pixels(files: list[Path]) -> Any:
    """Return photos as the network reads them, with the shape (photos, 3, SIDE, SIDE)."""
    images = np.stack([Image.open(file).convert("RGB").resize((SIDE, SIDE), Image.Resampling.BICUBIC) for file in files])
    return np.ascontiguousarray(((images / np.float32(255) - MEAN) / DEVIATION).transpose(0, 3, 1, 2))


class Calibration:
    """Gives onnxruntime's quantizer one batch of photos."""

    def __init__(self, name: str, files: list[Path]) -> None:
        self._batches = iter([{name: pixels(files)}])

    def get_next(self) -> dict[str, Any] | None:
        return next(self._batches, None)


def quantize(original: Path, quantized: Path, files: list[Path]) -> None:
    name = onnxruntime.InferenceSession(original).get_inputs()[0].name
    quantization.quant_pre_process(original, quantized, skip_symbolic_shape=True)
    # Without VNNI, the sums of full-range weights can saturate, so onnxruntime's manual recommends reduce_range.
    quantization.quantize_static(
        quantized, quantized, Calibration(name, files), per_channel=True, reduce_range=True, activation_type=quantization.QuantType.QUInt8
    )


def predict_in_onnxruntime(model: Path, classes: list[str], files: list[Path]) -> list[str]:
    options = onnxruntime.SessionOptions()
    options.intra_op_num_threads = 1
    session = onnxruntime.InferenceSession(model, options)

    name = session.get_inputs()[0].name
    scores = [session.run(None, {name: pixels(files[i : i + BATCH])})[0] for i in range(0, len(files), BATCH)]
    return [classes[i] for i in np.concatenate(scores).argmax(1)]


def predict_in_lockstep(lockstep: Path, model: Path, precision: str, files: list[Path]) -> list[str]:
    source = files[0] if len(files) == 1 else files[0].parent.parent
    command: list[str | Path] = [lockstep, "predict", model, source, "--precision", precision, "--threads", "1", "--json"]
    lines = subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True).stdout.splitlines()
    classes = {Path(row["file"]).name: row["class"] for row in map(json.loads, lines)}
    return [classes[file.name] for file in files]


def measure(predict: Predictor, files: list[Path]) -> tuple[float, list[str]]:
    """Return the milliseconds for each photo, and the predicted classes."""
    start = time.perf_counter()
    predict(files[:1])
    one = time.perf_counter() - start

    start = time.perf_counter()
    classes = predict(files)
    return 1000 * (time.perf_counter() - start - one) / (len(files) - 1), classes


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    for name in ("lockstep", "model", "folder"):
        parser.add_argument(name, type=Path)
    args = parser.parse_args()

    files = sorted(args.folder.glob("*/*.jpg"))
    truth = [file.parent.name for file in files]
    with tempfile.TemporaryDirectory() as work:
        exports = {precision: Path(work, f"{precision}.onnx") for precision in ("float32", "int8")}
        subprocess.run([args.lockstep, "export", args.model, "--onnx", exports["float32"]], stdout=subprocess.DEVNULL, check=True)
        quantize(exports["float32"], exports["int8"], files[:: max(len(files) // CALIBRATION_PHOTOS, 1)])

        print("| Program | Precision | ms per photo | Accuracy | Same class as lockstep in float32 |")
        print("| --- | --- | ---: | ---: | ---: |")
        reference: list[str] = []
        for precision, export in exports.items():
            predictors: dict[str, Predictor] = {
                "lockstep": partial(predict_in_lockstep, args.lockstep, args.model, precision),
                "onnxruntime": partial(predict_in_onnxruntime, export, sorted(set(truth))),
            }
            for program, predict in predictors.items():
                milliseconds, classes = measure(predict, files)
                reference = reference or classes
                right, same = (np.mean(np.array(classes) == np.array(other)) for other in (truth, reference))
                print(f"| {program} | {precision} | {milliseconds:.1f} | {right:.1%} | {same:.1%} |", flush=True)


if __name__ == "__main__":
    main()
