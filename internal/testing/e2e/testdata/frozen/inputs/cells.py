"""Write cells.zip: 16-bit images that use only 12 bits, in folders of classes and in a table."""

import struct
import zipfile
from pathlib import Path

with zipfile.ZipFile(Path(__file__).with_suffix(".zip"), "x", zipfile.ZIP_DEFLATED) as archive:
    table = "file,kind\n"
    for n in range(24):
        kind = ["dim", "bright"][n % 2]
        pixels = [(n * 131 + i * i * 37) % 2048 + n % 2 * 2048 for i in range(36)]
        archive.writestr(f"cells/{kind}/{n}.pgm", b"P5 6 6 65535\n" + struct.pack(">36H", *pixels))
        table += f"cells/{kind}/{n}.pgm,{kind}\n"
    archive.writestr("cells.csv", table)
