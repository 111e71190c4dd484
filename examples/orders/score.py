"""Counts the test orders that a model answers correctly: python3 score.py MODEL."""

import json
import subprocess
import sys
from collections import Counter
from pathlib import Path


def has_format(text: str) -> bool:
    """Reports whether the text is nothing but a JSON object with the three keys."""
    try:
        value = json.loads(text)
    except ValueError:
        return False
    return isinstance(value, dict) and set(value) == {"item", "count", "city"}


def main(model: str) -> None:
    """Prints every greedy answer, and the counts."""
    counts: Counter[str] = Counter()
    for line in (Path(__file__).parent / "data" / "test.jsonl").read_text(encoding="utf-8").splitlines():
        system, prompt, answer = (m["content"] for m in json.loads(line)["messages"])
        flags = ["--system", system, "--prompt", prompt, "--temperature", "0", "--length", "48", "--json"]
        got = json.loads(subprocess.check_output(["lockstep", "generate", model, *flags]))
        print(prompt, "->", repr(got["text"]))
        valid = has_format(got["text"])
        correct = valid and json.loads(got["text"]) == json.loads(answer)
        counts.update(orders=1, format=int(valid), correct=int(correct), stopped=int(got["finish_reason"] == "stop"))
    print(dict(counts))


if __name__ == "__main__":
    main(sys.argv[1])
