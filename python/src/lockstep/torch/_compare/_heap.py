"""Gives the memory of trial steps back to the system."""

import ctypes
import sys


def release() -> None:
    """Make room for the program. glibc would keep freed gradients and activations for as long as the script runs."""
    if sys.platform == "linux" and (trim := getattr(ctypes.CDLL(None), "malloc_trim", None)):
        trim(0)
