"""Writes one tiny dataset of red and blue images in three layouts. Needs webdataset, datasets and pillow."""

import io
import random
from pathlib import Path

import datasets
import webdataset
from PIL import Image

HERE = Path(__file__).parent
CLASSES = ["red", "blue"]
PER_PART = 8


def jpeg(label: int) -> bytes:
    strong, weak = random.randrange(170, 256), random.randrange(80)
    file = io.BytesIO()
    Image.new("RGB", (8, 8), (weak, 40, strong) if label else (strong, 40, weak)).save(file, "JPEG", optimize=True)
    return file.getvalue()


def write_parquet(name: str, images: list[bytes], labels: list[int]) -> None:
    features = datasets.Features({"image": datasets.Image(), "label": datasets.ClassLabel(names=CLASSES)})
    rows = {"image": [{"bytes": image, "path": None} for image in images], "label": labels}
    datasets.Dataset.from_dict(rows, features).to_parquet(HERE / "hub/data" / name, batch_size=3)


def main() -> None:
    random.seed(1)
    for folder in "cls", "json", "hub/data":
        (HERE / folder).mkdir(parents=True, exist_ok=True)

    labels = [i % 2 for i in range(PER_PART)]
    for split, parts in ("train", 3), ("validation", 1):
        for part in range(parts):
            images = [jpeg(label) for label in labels]
            write_parquet(f"{split}-{part:05}-of-{parts:05}.parquet", images, labels)
            for kind in "cls", "json":
                with webdataset.TarWriter(str(HERE / kind / f"{split}-{part:06}.tar.gz"), mtime=0) as tar:
                    for i, label in enumerate(labels):
                        value = label if kind == "cls" else {"label": CLASSES[label], "width": 8}
                        tar.write({"__key__": f"{part}{i:04}", "jpg": images[i], kind: value})
    write_parquet("test-00000-of-00001.parquet", [jpeg(0), jpeg(1)], [-1, -1])


if __name__ == "__main__":
    main()
