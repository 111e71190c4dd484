"""The text of jobs and data does not control the terminal."""

import pytest

import lockstep
from lockstep._progress import bar, set_status
from lockstep._warnings import warn

TEXT, SHOWN = "größe\x1b[2J\x9b\u202e\r\nb", r"größe\x1b[2J\x9b\u202e\r\nb"


def test_progress() -> None:
    with bar(True, TEXT) as shown:
        set_status(shown, TEXT)
        assert (shown.desc, shown.postfix) == (SHOWN, SHOWN)


def test_warnings() -> None:
    with pytest.warns(UserWarning, match="größe") as caught:
        warn(f"{TEXT}\n  more")
    assert str(caught[0].message) == f"{SHOWN}\n  more"


@pytest.mark.parametrize("kind", [lockstep.JobFailed, lockstep.Unreachable])
def test_errors_keep_their_lines_and_arguments(kind: type[lockstep.Error]) -> None:
    assert str(kind(TEXT)) == SHOWN.replace(r"\n", "\n")
    assert kind(TEXT).args == (TEXT,)
