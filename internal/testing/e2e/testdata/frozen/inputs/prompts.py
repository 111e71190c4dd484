"""Write prompts.zip: chats of which most begin with the same system prompt."""

import json
import zipfile
from pathlib import Path

SYSTEM = {"role": "system", "content": " ".join(f"w{4 + n}" for n in range(24))}

records: list[object] = []
for n in range(32):
    question = {"role": "user", "content": f"w{4 + n} " + "w5 " * (n % 3)}
    answer = {"role": "assistant", "content": f"w{20 + n % 7} w6"}
    records.append({"messages": [SYSTEM, question, answer] if n % 8 else [question, answer]})

with zipfile.ZipFile(Path(__file__).with_suffix(".zip"), "x", zipfile.ZIP_DEFLATED) as archive:
    archive.writestr("prompts.jsonl", "".join(json.dumps(record) + "\n" for record in records))
