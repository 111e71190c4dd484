import tarfile
from pathlib import Path

from lockstep._archives import count_images
from lockstep._connection import Deadline


def test_images_in_archives_are_counted(tmp_path: Path) -> None:
    plain, packed = tmp_path / "a.tar", tmp_path / "a.tar.gz"
    with tarfile.open(plain, "w") as first, tarfile.open(packed, "w:gz") as second:
        for name in ["./cat/1.JPG", "2.png", "2.cls", "cat/._1.jpg", ".thumbnails/1.jpg"]:
            first.addfile(tarfile.TarInfo(name))
            second.addfile(tarfile.TarInfo(name))
    assert [count_images(path, Deadline(None)) for path in (plain, packed)] == [2, 2]

    whole = packed.read_bytes()
    for length in range(len(whole)):
        packed.write_bytes(whole[:length])
        assert count_images(packed, Deadline(None)) <= 2
