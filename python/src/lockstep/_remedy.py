"""Spells the settings that messages recommend as Python. The Go package internal/base/remedy writes them as flags."""

import json
import re

_SETTING = re.compile(r"`--set (?:'([^`=\n]+=[^`\n]*)'|([^`=' \n]+=[^`' \n]*))`")
_SCALAR = re.compile(r'"(?:[^"\\]|\\.)*"|[^\s"\[\]{},:]+')  # of YAML in flow style
_SAME = re.compile(r'".*|-?[\d.]+(e[-+]?\d+)?|[A-Z]+')  # a string in quotes, a number or a placeholder
_KEYWORDS = {"true": "True", "false": "False", "null": "None"}


def spell(message: str) -> str:
    """Return the message with `overrides={"data.header": False}` for each `--set data.header=false`."""
    return _SETTING.sub(_override, message)


def _override(flag: re.Match[str]) -> str:
    path, _, value = (flag[2] or flag[1].replace(r"'\''", "'")).partition("=")
    return f"`overrides={{{json.dumps(path, ensure_ascii=False)}: {_SCALAR.sub(_literal, value)}}}`"


def _literal(scalar: re.Match[str]) -> str:
    text = scalar[0]
    return text if _SAME.fullmatch(text) else _KEYWORDS.get(text, f'"{text}"')
