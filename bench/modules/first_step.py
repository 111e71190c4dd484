"""Runs a script, and writes to a file the seconds from its call of lockstep.torch.fit until the progress shows a finished step.

    python first_step.py FILE SCRIPT [ARGUMENT…]
"""

import runpy
import sys
import time
from pathlib import Path
from typing import Any
from unittest import mock

from lockstep.torch import fit

result = Path(sys.argv[1])


def timed_fit(*args: Any, **options: Any) -> Any:
    start = time.perf_counter()

    def observe(bar: Any, _: str) -> None:
        if bar.n >= 1 and not result.exists():
            result.write_text(str(time.perf_counter() - start))

    with mock.patch("lockstep._train.set_status", observe):
        return fit(*args, **options)


del sys.argv[:2]
with mock.patch("lockstep.torch.fit", timed_fit):
    runpy.run_path(sys.argv[0], run_name="__main__")
