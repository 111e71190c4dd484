"""Write optimizer.zip: the bias of a layer, with the state of Adam after five steps."""

import json
import struct
import zipfile
from pathlib import Path

VALUES = {"": 0.5, "optimizer.mean.": -0.25, "optimizer.variance.": 0.125, "optimizer.steps.": 5}

header = {f"{prefix}head.bias": {"dtype": "F32", "shape": [1], "data_offsets": [4 * i, 4 * i + 4]} for i, prefix in enumerate(VALUES)}
text = json.dumps(header).encode()

with zipfile.ZipFile(Path(__file__).parent / "optimizer.zip", "x") as archive:
    archive.writestr("optimizer.safetensors", struct.pack("<Q", len(text)) + text + struct.pack("<4f", *VALUES.values()))
