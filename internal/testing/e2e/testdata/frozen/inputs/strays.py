"""Write strays.zip: chats that the rules 8 read differently from earlier ones."""

import json
import zipfile
from pathlib import Path

records: list[object] = []
for n in range(36):
    own, other = ("w20", "w21") if n % 2 else ("w21", "w20")
    tool = {"name": "w9", "parameters": {"properties": {own: {}}}}
    call = {"name": "w9", "arguments": {own: n, other: None}}
    messages: list[object] = [
        {"role": "user", "content": f"w{4 + n % 12} w5"},
        {"role": "assistant", "content": "w6", "tool_calls": [call]},
    ]
    if n not in (7, 8):
        messages.insert(0, {"role": "system", "content": "w30 w31"})
    records.append({"tools": [tool], "messages": messages})

with zipfile.ZipFile(
    Path(__file__).with_suffix(".zip"), "x", zipfile.ZIP_DEFLATED
) as archive:
    archive.writestr(
        "strays.jsonl", "".join(json.dumps(record) + "\n" for record in records)
    )
