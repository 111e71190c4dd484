"""Write outliers.zip: wide-llama with an MLP that is wide enough for outlier channels. Its weights repeat, so they compress."""

import json
import math
import struct
import zipfile
from pathlib import Path

WIDTH = 256
PERIOD = 1009

here = Path(__file__).parent
with zipfile.ZipFile(here / "798c5c7.zip") as archive:
    files = {Path(name).name: archive.read(name) for name in archive.namelist() if Path(name).parent.name == "wide-llama"}

config = json.loads(files["config.json"])
files["config.json"] = json.dumps(config | {"intermediate_size": WIDTH}).encode()

old = files["model.safetensors"]
start = 8 + int.from_bytes(old[:8], "little")
header = json.loads(old[8:start])
header.pop("__metadata__", None)
data = b""
for entry in header.values():
    first, end = entry["data_offsets"]
    each = (end - first) // math.prod(entry["shape"])
    pattern = old[start + first : start + end][: PERIOD * each]

    entry["shape"] = [WIDTH if n == config["intermediate_size"] else n for n in entry["shape"]]
    size = each * math.prod(entry["shape"])
    entry["data_offsets"] = [len(data), len(data) + size]
    data += (pattern * (size // len(pattern) + 1))[:size]

text = json.dumps(header).encode()
files["model.safetensors"] = struct.pack("<Q", len(text)) + text + data

with zipfile.ZipFile(here / "outliers.zip", "x", zipfile.ZIP_DEFLATED) as archive:
    for name, content in files.items():
        archive.writestr(f"wider-llama/{name}", content)
