"""The modes of the model files that the package writes."""

import os
import stat
import sys
from pathlib import Path

import pytest

from lockstep._outfile import replacing


@pytest.mark.skipif(sys.platform == "win32", reason="Windows has no umask")
@pytest.mark.parametrize(("umask", "old", "want"), [(0o077, 0, 0o600), (0o022, 0, 0o644), (0o022, 0o600, 0o600), (0o077, 0o640, 0o640)])
def test_a_file_obeys_the_umask_or_keeps_its_mode(tmp_path: Path, umask: int, old: int, want: int) -> None:
    path = tmp_path / "model.safetensors"
    if old:
        path.touch()
        path.chmod(old)

    usual = os.umask(umask)
    try:
        with replacing(path) as partial:
            partial.write_text("new")
            assert stat.S_IMODE(partial.stat().st_mode) & ~want == 0
    finally:
        os.umask(usual)

    assert stat.S_IMODE(path.stat().st_mode) == want
    assert path.read_text() == "new"
    assert list(tmp_path.iterdir()) == [path]
