"""Keeps the text of jobs and data from controlling a terminal."""

import re

_CONTROL = re.compile(r"[\x00-\x1f\x7f-\x9f\u2028-\u202e\u2066-\u2069]")


def escape(text: str, keep: str = "") -> str:
    """Return text with its control characters written as by repr, except those in keep."""
    return _CONTROL.sub(lambda found: found[0] if found[0] in keep else repr(found[0])[1:-1], text)
