"""Turns Python values into a job file and its overrides."""

import json
import os
import re
from collections.abc import Mapping
from typing import Any

from lockstep._errors import InvalidJob
from lockstep._frames import DataFrame, is_frame

_SPLITS = ("train", "validation", "test")
_TEXT_OR_EXPONENT = re.compile(r'"(?:[^"\\]|\\.)*"|(?<![.\d])(\d+)e')


def portable_json(value: Any) -> str:
    """Return JSON that YAML 1.1 reads alike. There, 5e-05 is text, and 5.0e-05 a number."""
    return _TEXT_OR_EXPONENT.sub(lambda found: f"{found[1]}.0e" if found[1] else found[0], json.dumps(value))


class Encoder:
    """Writes values as JSON, which is YAML. It replaces the DataFrame of a split by a file name, such as train.csv."""

    def __init__(self) -> None:
        self.frames: dict[str, DataFrame] = {}  # by file name

    def job(self, job: Mapping[str, Any]) -> bytes:
        """Return a job file with one line per field, so that errors quote only that field."""
        return "".join(f"{key}: {self._json(value, key)}\n" for key, value in job.items()).encode()

    def overrides(self, overrides: Mapping[str, Any]) -> list[str]:
        """Return settings as --set takes them, and forget the DataFrames that they replace."""
        settings = []
        for path, value in overrides.items():
            for split in _SPLITS:
                if path in ("data", f"data.{split}", f"data.{split}.path"):
                    self.frames.pop(f"{split}.csv", None)
            settings.append(f"{path}={self._json(value, path)}")
        return settings

    def _json(self, value: Any, path: str) -> str:
        return json.dumps(self._plain(value, path), ensure_ascii=False)

    def _plain(self, value: Any, path: str) -> Any:
        if value is None or isinstance(value, str | int | float):
            return value
        if isinstance(value, os.PathLike):
            return os.fspath(value)
        if isinstance(value, Mapping):
            return {str(key): self._plain(item, f"{path}.{key}") for key, item in value.items()}
        if isinstance(value, list | tuple):
            return [self._plain(item, f"{path}[{i}]") for i, item in enumerate(value)]
        if is_frame(value):
            split = path.removeprefix("data.").removesuffix(".path")
            if split not in _SPLITS or not path.startswith("data."):
                raise InvalidJob(f"{path}: a DataFrame is allowed only as data.train, data.validation or data.test")
            self.frames[f"{split}.csv"] = value
            return f"{split}.csv"
        if hasattr(value, "tolist"):  # of NumPy or pandas
            return self._plain(value.tolist(), path)
        raise InvalidJob(
            f"{path}: a value of type {type(value).__name__} cannot be used in a job; expected a number, text, list, dict or "
            "DataFrame"
        )
