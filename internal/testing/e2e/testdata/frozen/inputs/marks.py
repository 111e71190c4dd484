"""Write marks.zip: chats that the rules 7 read differently from earlier ones."""

import json
import zipfile
from pathlib import Path

MARKS = [("train", False), ("loss_weight", 0.0), ("loss", False), ("masked", True)]

records: list[object] = []
for n in range(12):
    question = {"role": "user", "content": f"w{4 + n} w5"}
    answer = {"role": "assistant", "content": f"w{20 + n} w6"}
    key, value = MARKS[n % len(MARKS)]
    wrong = {"role": "assistant", "content": "w7 w8", key: value}
    records.append({"messages": [question, wrong, question, answer]})
    records.append({"prompt": str([question]), "completion": str([answer])})
    records.append(
        {"instruction": f"w{4 + n}", "output": "w9", "text": f"w30 w{4 + n} w31 w9"}
    )

with zipfile.ZipFile(
    Path(__file__).with_suffix(".zip"), "x", zipfile.ZIP_DEFLATED
) as archive:
    archive.writestr(
        "marks.jsonl", "".join(json.dumps(record) + "\n" for record in records)
    )
