"""Writes random nested records as JSON Lines, and with pyarrow as Parquet and as flat CSV. Run it in this folder."""

import csv
import json
import random
from pathlib import Path
from typing import Any

import pyarrow as pa
import pyarrow.parquet as pq


def record(r: random.Random, row: int) -> dict[str, Any]:
    home = r.choice([None, {}, *({"city": city, "geo": {"at": {"lat": r.randrange(900) / 8}}} for city in ("Köln", "Oslo", "Rome"))])
    customer: dict[str, Any] = {"age": r.randint(18, 80), "vip": r.random() < 0.5, "home": home, "tags": r.sample("abcd", r.randrange(3))}
    if row > 9:
        customer["since.day"] = f"2024-03-{r.randint(10, 28)}"
    return {
        "customer": customer if row % 7 else None,
        "web.visits": r.randrange(9),
        "items": [{"sku": r.choice("xé"), "n": r.randrange(2)} for _ in range(r.randrange(3))],
        "seen": {f"p{r.randrange(10_000)}": 1 for _ in range(3)},
        "order": {"vector": [r.randrange(99) / 8 + 0.01 for _ in range(2)], "value": r.randrange(9999) / 100},
    }


def main() -> None:
    r = random.Random(1)
    records = [record(r, row) for row in range(40)]
    Path("t.jsonl").write_text("".join(json.dumps(x, separators=(",", ":")) + "\n" for x in records))
    table = pa.Table.from_pylist([{**x, "seen": json.dumps(x["seen"], separators=(",", ":"))} for x in records])
    pq.write_table(table, "t.parquet", store_schema=False, write_statistics=False)
    while any(map(pa.types.is_struct, table.schema.types)):
        table = table.flatten()
    rows = [[json.dumps(v, ensure_ascii=False) if isinstance(v, list) else v for v in x.values()] for x in table.to_pylist()]
    with Path("t.csv").open("w", encoding="utf-8") as file:
        csv.writer(file, lineterminator="\n").writerows([table.column_names, *rows])


if __name__ == "__main__":
    main()
