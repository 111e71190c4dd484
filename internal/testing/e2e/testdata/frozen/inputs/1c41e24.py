"""Write 1c41e24.zip: tables that release 0.8 reads or resolves differently from 0.7."""

import json
import zipfile
from collections.abc import Iterable
from pathlib import Path


def lines(records: Iterable[object]) -> str:
    return "".join(json.dumps(record) + "\n" for record in records)


def ticket(i: int) -> str:
    """Return a row with a rare class, a text, and the path of a file."""
    queue = "legal" if i % 11 == 0 else ["sales", "repair"][i % 2]
    words = ["please", "call", "back", "about", "the", "last", "order"]
    note = " ".join(words[i // 2 * 7919 // 7**k % 7] for k in range(6))
    return f"{len(queue) + i % 3},{note},/srv/old mail/letter {i * 37 % 401}.pdf,{queue}\n"


ROWS = [{"size": i % 7, "age": i * 5 % 13, "cost": 3 * (i % 7) + i % 3} for i in range(120)]
FILES = {
    "tickets.csv": "hours,note,file,queue\n" + "".join(map(ticket, range(400))),
    "json/folder/a.jsonl": lines(ROWS[:60]),
    "json/folder/b.jsonl": lines({**row, "extra": i % 3} for i, row in enumerate(ROWS[60:])),
    "json/optional.jsonl": lines({**row, "tags": ["new", "rare"][: i % 3]} if i % 3 else row for i, row in enumerate(ROWS)),
    "json/maps.jsonl": lines({**row, "stock": {f"shop{i % 29}": {f"item{i % 31}": 1}}} for i, row in enumerate(ROWS)),
    "json/by-id.json": json.dumps({f"u{i}": row for i, row in enumerate(ROWS)}),
    "json/by-column.json": json.dumps({name: {i: row[name] for i, row in enumerate(ROWS)} for name in ROWS[0]}),
    "json/split.json": json.dumps({"columns": list(ROWS[0]), "index": list(range(len(ROWS))), "data": [list(row.values()) for row in ROWS]}),
}

with zipfile.ZipFile(Path(__file__).parent / "1c41e24.zip", "x", zipfile.ZIP_DEFLATED) as archive:
    for name, text in FILES.items():
        archive.writestr(name, text)
