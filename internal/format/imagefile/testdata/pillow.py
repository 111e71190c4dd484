"""Writes pillow.json: what Pillow makes of a pattern, with the resize and crop of timm and transformers.

    python pillow.py    needs pillow 13
"""

import base64
import json
from itertools import product
from pathlib import Path

from PIL import Image

SIZE = 8


def case(width: int, height: int, bicubic: bool, crop_pct: float, stretch: bool, down: bool) -> dict[str, object]:
    image = Image.frombytes("L", (width, height), bytes((i * i * 31 + i * 7) % 256 for i in range(width * height)))
    short = int(SIZE / crop_pct)
    size = (short, short) if stretch else (int(short * width / min(image.size)), int(short * height / min(image.size)))
    image = image.resize(size, Image.Resampling.BICUBIC if bicubic else Image.Resampling.BILINEAR)
    left, top = ((n - SIZE) // 2 if down else round((n - SIZE) / 2) for n in size)
    pixels = image.crop((left, top, left + SIZE, top + SIZE)).tobytes()
    options = {"Channels": 1, "Height": SIZE, "Width": SIZE, "Stretch": stretch, "Bicubic": bicubic, "CropPct": crop_pct, "CropDown": down}
    return {"width": width, "height": height, "options": options, "pixels": base64.b64encode(pixels).decode()}


if __name__ == "__main__":
    shapes = [(50, 40), (5, 7), (9, 11), (31, 90), (1, 1)]
    crops = [(0.875, False, False), (0.875, False, True), (1.0, True, False), (0.7, True, False)]
    cases = [json.dumps(case(w, h, bicubic, pct, stretch, down)) for (w, h), bicubic, (pct, stretch, down) in product(shapes, (False, True), crops)]
    Path(__file__).with_suffix(".json").write_text("[\n" + ",\n".join(cases) + "\n]\n")
