#!/usr/bin/env python3
"""Writes pictures in saved/ as Pillow saves them, and what Pillow sees in them to saved.zip.

Each file of the archive holds width and height as 16-bit integers, then the rows of red,
green and blue bytes: upright, and over white where the picture is transparent.
"""
import io
import pathlib
import struct
import zipfile

from PIL import Image, ImageDraw, ImageOps

HERE = pathlib.Path(__file__).parent
ORIENTATION = 0x112


def drawing():
    """A picture that looks different however it is turned or mirrored."""
    img = Image.new("RGB", (21, 14))
    img.putdata([(12 * x, 18 * y, 250 - 11 * x) for y in range(14) for x in range(21)])
    draw = ImageDraw.Draw(img)
    draw.rectangle((2, 2, 8, 5), fill=(255, 240, 20))
    draw.ellipse((11, 5, 17, 11), fill=(10, 30, 200))
    return img


def clear(img):
    """The picture with a ground that is transparent on the left, and half so in the middle."""
    img = img.convert("RGBA")
    img.putalpha(Image.frombytes("L", img.size, bytes(min(255, 30 * (x // 2)) for _ in range(img.height) for x in range(img.width))))
    return img


def exif(orientation):
    data = Image.Exif()
    data[ORIENTATION] = orientation
    return {"exif": data}


def pictures():
    rgb = drawing()
    grey, rgba, palette = rgb.convert("L"), clear(rgb), rgb.quantize(16)
    deep = Image.new("I;16", rgb.size)
    deep.putdata([v * 257 for v in grey.get_flattened_data()])
    yield "420.jpg", rgb, {"quality": 90}
    yield "422.jpg", rgb, {"quality": 90, "subsampling": "4:2:2"}
    yield "444.jpg", rgb, {"quality": 90, "subsampling": "4:4:4"}
    yield "progressive.jpg", rgb, {"progressive": True}
    yield "grey.jpg", grey, {}
    yield "cmyk.jpg", rgb.convert("CMYK"), {"quality": 95}
    for o in range(2, 9):
        yield f"turned{o}.jpg", rgb, exif(o)
    yield "rgb.png", rgb, {}
    yield "clear.png", rgba, {}
    yield "grey.png", grey, {}
    yield "grey-clear.png", clear(rgb).convert("LA"), {}
    yield "bits.png", rgb.convert("1"), {}
    yield "deep.png", deep, {}
    yield "palette.png", palette, {}
    yield "palette-clear.png", palette, {"transparency": 3}
    yield "colour-clear.png", rgb, {"transparency": (255, 240, 20)}
    yield "turned6.png", rgb, exif(6)
    yield "palette.gif", palette, {}
    yield "clear.gif", palette, {"transparency": 3}
    yield "moving.gif", palette, {"save_all": True, "append_images": [palette.rotate(90)]}
    yield "lossy.webp", rgb, {"quality": 80}
    yield "lossless.webp", rgb, {"lossless": True}
    yield "lossy-clear.webp", rgba, {"quality": 80}
    yield "lossless-clear.webp", rgba, {"lossless": True, "exact": True}
    yield "moving-clear.webp", rgba, {"quality": 80, "save_all": True, "append_images": [rgba.rotate(90)]}
    yield "turned8.webp", rgb, {"lossless": True} | exif(8)
    yield "rgb.bmp", rgb, {}
    yield "grey.bmp", grey, {}
    yield "palette.bmp", palette, {}
    yield "bits.bmp", rgb.convert("1"), {}
    yield "32-bits.bmp", rgba, {}
    yield "colour.ppm", rgb, {}
    yield "grey.pgm", grey, {}
    yield "deep.pgm", deep, {}
    yield "raw.tif", rgb, {}
    yield "lzw.tif", rgb, {"compression": "tiff_lzw"}
    yield "deflate.tif", rgb, {"compression": "tiff_adobe_deflate"}
    yield "packbits.tif", grey, {"compression": "packbits"}
    yield "fax.tif", rgb.convert("1"), {"compression": "group4"}
    yield "deep.tif", deep, {}
    yield "palette.tif", palette, {}
    yield "clear.tif", rgba, {}
    yield "turned3.tif", rgb, exif(3)
    yield "pages.tif", rgb, {"save_all": True, "append_images": [rgb.rotate(90)]}


def seen(img):
    """What a viewer shows."""
    img = ImageOps.exif_transpose(img)
    if img.mode.startswith("I"):  # Pillow cuts larger numbers off instead of dividing them
        img = Image.frombytes("L", img.size, bytes(v >> 8 for v in img.get_flattened_data()))
    if "A" in img.getbands() or "transparency" in img.info:
        img = img.convert("RGBA")
        ground = Image.new("RGB", img.size, "white")
        ground.paste(img, mask=img.getchannel("A"))
        img = ground
    return img.convert("RGB")


def main():
    folder = HERE / "saved"
    with zipfile.ZipFile(HERE / "saved.zip", "w", zipfile.ZIP_DEFLATED) as archive:
        for name, img, options in pictures():
            data = io.BytesIO()
            img.save(data, Image.registered_extensions()["." + name.split(".")[1]], **options)
            (folder / name).write_bytes(data.getvalue())
            view = seen(Image.open(data))
            archive.writestr(zipfile.ZipInfo(name), struct.pack("<HH", *view.size) + view.tobytes(), zipfile.ZIP_DEFLATED)


main()
