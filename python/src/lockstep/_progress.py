"""Progress bars for terminals and notebooks."""

import sys
import time
import warnings
from typing import Any

from lockstep._text import escape

_LINE_EVERY = 5  # seconds between two lines of progress in a log file, as in the command


def bar(progress: bool | None, description: str, **options: Any) -> Any:
    """Return a tqdm bar on standard error. If progress is None, it shows only in a terminal or a notebook."""
    with warnings.catch_warnings():
        warnings.filterwarnings("ignore", "IProgress not found")  # without ipywidgets the bar is text, which will do
        from tqdm.auto import tqdm  # in a notebook, importing it loads the widgets

    if progress is None:
        progress = "ipykernel" in sys.modules or (sys.stderr is not None and sys.stderr.isatty())
    return tqdm(desc=escape(description), disable=not progress, dynamic_ncols=True, **options)


def set_status(shown: Any, text: str, *, refresh: bool = False) -> None:
    """Set the text at the end of a bar."""
    shown.set_postfix_str(escape(text), refresh=refresh)


def say(line: str) -> None:
    """Print a line on standard error, above any bars."""
    if sys.stderr is not None:
        bar(False, "").write(escape(line), file=sys.stderr)


def steps_bar(progress: bool | None, description: str) -> Any:
    """Return a bar that moves within a long step, but counts whole steps. In a log file, log_steps prints lines in its place."""
    layout = "{l_bar}{bar}| {n:.0f}/{total_fmt} [{elapsed}<{remaining}, {rate_fmt}{postfix}]"
    shown = bar(progress, description, unit="step", miniters=0, bar_format=layout)
    shown.log_name = description if progress is None and shown.disable else None
    shown.logged_at = time.monotonic()
    return shown


def log_steps(shown: Any, doing: str) -> None:
    """Print the state of a steps_bar as a plain line every few seconds, if the bar is hidden only because there is no terminal."""
    if shown.log_name is None or time.monotonic() - shown.logged_at < _LINE_EVERY:
        return

    shown.logged_at = time.monotonic()
    steps = f"step {int(shown.n)}/{shown.total}, " if shown.total else ""
    say(f"{shown.log_name}: {steps}{doing}")


def bytes_bar(progress: bool | None, description: str) -> Any:
    """Return a bar for a transfer, which appears only if that takes a while."""
    return bar(progress, description, unit="B", unit_scale=True, unit_divisor=1024, delay=0.5)
