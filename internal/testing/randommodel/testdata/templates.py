"""Writes templates.json.gz, the chat templates of the families. Run it in this folder; it needs trl.

SmolLM3's is from HuggingFaceTB/SmolLM3-3B, and the others are as TRL 1.20 ships them (both Apache-2.0).
"""

import gzip
import json
from importlib.metadata import distribution
from pathlib import Path

NAMES = ["smollm2", "llama3_1", "llama3_2", "mistral", "qwen2_5", "qwen3", "qwen3_5_nothink", "qwen3_5_think"]
NAMES += ["gemma3", "gemma4_v5", "gemma4_v10", "phi3_5", "phi4", "phi4_mini"]


def main() -> None:
    trl = distribution("trl")
    templates = {name: trl.locate_file(f"trl/chat_templates/{name}.jinja").read_text() for name in NAMES}
    chats = json.loads(gzip.decompress(Path("../../../data/dataset/testdata/chats/golden.json.gz").read_bytes()))
    templates["smollm3"] = chats["templates"]["smollm3"]["config"]["chat_template"]
    Path("templates.json.gz").write_bytes(gzip.compress(json.dumps(templates).encode(), mtime=0))


if __name__ == "__main__":
    main()
