"""Writes JPEG files with restart markers and optimized Huffman tables. Needs pillow."""

import random
from pathlib import Path

from PIL import Image

random.seed(1)
image = Image.frombytes("RGB", (12, 9), random.randbytes(12 * 9 * 3)).resize((37, 27))
for subsampling, name in enumerate(["444", "422", "420"]):
    image.save(Path(__file__).with_name(f"{name}.jpg"), subsampling=subsampling, optimize=True, restart_marker_blocks=1 + 2 * subsampling)
image.convert("L").save(Path(__file__).with_name("gray.jpg"), quality=98)
