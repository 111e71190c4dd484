"""Applies a model of an image folder to paths, PIL images and arrays, by way of a temporary folder."""

import csv
import importlib
import importlib.util
import io
import os
import shutil
import struct
import sys
import zlib
from collections.abc import Callable, Iterable, Mapping
from pathlib import Path
from typing import Any, Protocol

from lockstep._connection import StrPath
from lockstep._frames import collected, is_frame, is_pandas
from lockstep._images import image_names
from lockstep._kinds import IMAGE
from lockstep._pipe import Reply
from lockstep._predictions import frame_of
from lockstep._scratch import scratch
from lockstep._warnings import warn


class Pixels(Protocol):
    """A PIL image, or an array of NumPy."""

    @property
    def __array_interface__(self) -> Any: ...


Images = StrPath | Pixels | Iterable[StrPath | Pixels]

_PNG_COLORS = {1: 0, 3: 2, 4: 6}  # by the number of channels


def predict_images(run: Callable[[Path], Reply], records: Any, keep: list[str], classes: Mapping[str, list[str]]) -> Any:
    """Return a DataFrame with a row for each image. Those of a folder or an archive are named in the column file."""
    frame = collected(records) if is_frame(records) else None
    if missing := [name for name in keep if frame is None or name not in frame.columns]:
        raise ValueError(f"keep: the records have no column {missing[0]!r}")
    if isinstance(records, str | os.PathLike):
        return predict_files(run, records, keep, classes)

    images = _listed(records) if frame is None else _image_column(frame)
    if not images:
        raise ValueError("records: there are no images")

    with scratch() as temporary:
        folder = Path(temporary, "images")
        folder.mkdir()
        for number, image in enumerate(images):
            _write(image, folder / f"{number:09}")
        names, *rows = csv.reader(io.StringIO(_output(run(folder)), newline=""))

    # Like a record of a table, each image is now known by its place.
    file = names.index("file")
    text = io.StringIO()
    csv.writer(text).writerows([["line", *keep, *names[file + 1 :]], *([int(Path(row[file]).stem), *keep, *row[file + 1 :]] for row in rows)])
    places = range(len(images))
    return frame_of(text.getvalue(), type(_empty_frame())({"row": places}) if frame is None else frame, dict(enumerate(places)), keep, classes)


def predict_files(run: Callable[[Path], Reply], path: StrPath, keep: list[str], classes: Mapping[str, list[str]]) -> Any:
    """Return a DataFrame with a row for each image or text file under a path. The column file has their names."""
    return frame_of(_output(run(Path(path).resolve(strict=True))), _empty_frame(), {}, keep, classes)


def _output(reply: Reply) -> str:
    for message in reply.warnings:
        warn(message)
    return reply.output.decode(errors="replace")


def _empty_frame() -> Any:
    for library in ("pandas", "polars"):
        if importlib.util.find_spec(library):
            return importlib.import_module(library).DataFrame()
    raise ImportError("predictions are returned as a DataFrame, which needs pandas or polars; install one of them")


def _is_pil(value: object) -> bool:
    return "PIL.Image" in sys.modules and isinstance(value, sys.modules["PIL.Image"].Image)


def _listed(records: Any) -> list[Any]:
    """Return the images of a list, or the only one. An array of three axes is one image if it ends in the channels."""
    shape: tuple[int, ...] = getattr(records, "shape", ())
    if _is_pil(records) or len(shape) == 2 or (len(shape) == 3 and shape[2] in _PNG_COLORS):
        return [records]
    if len(shape) == 3 and shape[0] == 3:
        raise ValueError(f"records: the shape {tuple(shape)} is ambiguous; give one image as (height, width, channels), or three grayscale images as a list")
    if not isinstance(records, Iterable) or isinstance(records, bytes):
        raise TypeError(f"records: expected paths, PIL images or arrays, got {type(records).__name__}")
    return list(records)


def _image_column(frame: Any) -> list[Any]:
    names = list(frame.columns) if len(frame.columns) == 1 else list(image_names(frame))
    if not names and is_pandas(frame):
        names = [name for name, column in frame.items() if any(_is_pil(cell) or getattr(cell, "ndim", 0) > 1 for cell in column.head(1))]
    if len(names) != 1:
        raise ValueError(f"records: expected one column of images, found {len(names)}; give that column alone")
    return list(frame[names[0]])


def _write(image: Any, path: Path) -> None:
    """Write an image to a path, which gets its suffix."""
    if isinstance(image, str | os.PathLike):
        source = Path(image).resolve(strict=True)
        path = path.with_suffix(source.suffix if IMAGE.search(source.name) else ".png")  # the content decides how it is decoded
        try:
            path.hardlink_to(source)
        except OSError:
            shutil.copyfile(source, path)
    elif _is_pil(image):
        upright = importlib.import_module("PIL.ImageOps").exif_transpose(image)  # as its file would be read
        storable = upright.mode in ("1", "L", "LA", "P", "I;16", "RGB", "RGBA")
        (upright if storable else upright.convert("RGB")).save(path.with_suffix(".png"), compress_level=1)
    elif hasattr(image, "__array__"):
        path.with_suffix(".png").write_bytes(_png(sys.modules["numpy"].asarray(image)))
    else:
        raise TypeError(f"records: expected a path, a PIL image or an array, got {type(image).__name__}")


def _png(array: Any) -> bytes:
    """Encode pixels of uint8 or uint16, or floats from 0 to 1."""
    pixels = array[:, :, None] if array.ndim == 2 else array
    if pixels.ndim != 3 or pixels.shape[2] not in _PNG_COLORS or pixels.size == 0:
        raise ValueError(f"records: an image has the shape {array.shape}; expected (height, width), or (height, width, channels) with 1, 3 or 4 channels")
    if pixels.dtype.kind == "f" and pixels.min() >= 0 and pixels.max() <= 1:
        pixels = (pixels * 255).round().astype("uint8")
    elif pixels.dtype.kind == "i" and pixels.min() >= 0 and pixels.max() <= 255:
        pixels = pixels.astype("uint8")
    if pixels.dtype.name not in ("uint8", "uint16"):
        raise ValueError(
            f"records: an image has {array.dtype} pixel values from {array.min()} to {array.max()}; expected integers from 0 to "
            "255, uint16, or floats from 0 to 1"
        )

    height, width, channels = pixels.shape
    header = struct.pack(">IIBBBBB", width, height, 8 * pixels.itemsize, _PNG_COLORS[channels], 0, 0, 0)
    rows = b"".join(b"\0" + row.tobytes() for row in pixels.astype(pixels.dtype.newbyteorder(">")))
    chunks = (b"IHDR" + header, b"IDAT" + zlib.compress(rows, 1), b"IEND")
    return b"\x89PNG\r\n\x1a\n" + b"".join(struct.pack(">I", len(chunk) - 4) + chunk + struct.pack(">I", zlib.crc32(chunk)) for chunk in chunks)
