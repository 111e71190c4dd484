"""Writes seeded random tables with pandas and polars, with their defaults, as CSV, Parquet and Excel.

SEED.json has the values that went in. A column is named KIND_DTYPE, and KIND says how its values compare.
Run it in this folder, with pandas, polars, pyarrow, openpyxl and XlsxWriter.
"""

import datetime as dt
import decimal
import json
import random
from collections.abc import Callable
from typing import Any

import polars as pl
import pyarrow as pa

ROWS = {1: 40, 2: 90}  # by seed
EPOCH = dt.datetime(1970, 1, 1, tzinfo=dt.UTC)
LETTERS = "abcxyzTF äß中😀,;\"'<>&\n"
Draw = Callable[[], Any]


def columns(rng: random.Random) -> dict[str, tuple[Any, Draw]]:
    """Returns the Arrow type of each column, and a function that draws one value."""

    def integer(bits: int, signed: bool) -> Draw:
        size = min(bits - signed, 49)  # Excel keeps 15 digits
        return lambda: rng.randrange(-(2**size) * signed, 2**size)

    def number() -> float:
        return float(f"{rng.gauss(0, 1):.9f}e{rng.randint(-9, 9)}")

    def after(step: dt.timedelta, zone: dt.tzinfo | None = None) -> Draw:
        start, steps = EPOCH.replace(year=1950, tzinfo=zone), dt.timedelta(days=40_000) // step
        return lambda: start + step * rng.randrange(steps)

    def lasting(step: dt.timedelta) -> Draw:
        return lambda: step * rng.randrange(-(10**4), 10**5)

    ms, second, day = dt.timedelta(milliseconds=1), dt.timedelta(seconds=1), dt.timedelta(days=1)
    integers = {f"{u}int{bits}": integer(bits, not u) for u in ("", "u") for bits in (8, 16, 32, 64)}
    return {f"number_{name}": (pa.type_for_alias(name), draw) for name, draw in integers.items()} | {
        "number_float64": (pa.float64(), number),
        "number_thousandths": (pa.float64(), lambda: rng.randrange(1000, 9999) / 1000),
        "number_decimal": (pa.decimal128(12, 2), lambda: decimal.Decimal(rng.randrange(-(10**9), 10**9)) / 100),
        "single_float32": (pa.float32(), number),
        "word_bool": (pa.bool_(), lambda: rng.random() < 0.5),
        "word_string": (pa.string(), lambda: "s" + "".join(rng.choices(LETTERS, k=rng.randrange(9))) + "e"),
        "word_category": (pa.dictionary(pa.int32(), pa.string()), lambda: rng.choice(["T", "F", "Köln", "a b"])),
        "word_time": (pa.time64("us"), lambda: after(second)().time()),
        "time_date": (pa.date32(), lambda: after(day)().date()),
        "time_s": (pa.timestamp("s"), after(second)),
        "time_us": (pa.timestamp("us"), after(ms)),
        "time_ns": (pa.timestamp("ns"), after(ms)),
        "time_zoned": (pa.timestamp("us", "Europe/Berlin"), after(second, dt.UTC)),
        "duration_days": (pa.duration("s"), lasting(day)),
        "duration_ms": (pa.duration("ms"), lasting(ms)),
        "duration_us": (pa.duration("us"), lasting(second)),
        "duration_ns": (pa.duration("ns"), lasting(ms)),
    }


def runs(rng: random.Random, draw: Draw, rows: int, gaps: bool) -> list[Any]:
    """Returns values in runs, most of them short and some longer than the 8 at which Parquet encodes a run."""
    values: list[Any] = []
    while len(values) < rows:
        values += [None if gaps and rng.random() < 0.15 else draw()] * rng.choice([1, 1, 1, 2, 3, rng.randint(9, 35)])
    return values[:rows]


def truth(value: Any) -> Any:
    """Returns a value for JSON: times in seconds since 1970, and durations in seconds."""
    match value:
        case dt.datetime():
            return (value.replace(tzinfo=value.tzinfo or dt.UTC) - EPOCH).total_seconds()
        case dt.date():
            return (value - EPOCH.date()).total_seconds()
        case dt.timedelta():
            return value.total_seconds()
        case decimal.Decimal():
            return float(value)
        case bool() | dt.time():
            return str(value)
    return value


def write(seed: int, rows: int) -> None:
    rng = random.Random(seed)
    kinds = columns(rng)
    values = {name: runs(rng, draw, rows, gaps=seed % 2 == 0) for name, (_, draw) in kinds.items()}
    with open(f"{seed}.json", "w", encoding="utf-8") as file:
        json.dump({name: list(map(truth, column)) for name, column in values.items()}, file, separators=(",", ":"))
    table = pa.table({name: pa.array(values[name], kind) for name, (kind, _) in kinds.items()})
    durations = [name for name in kinds if name.startswith("duration_")]
    not_in_excel = ["time_zoned", *durations]  # both refuse zones, and write durations as plain numbers of days

    frame = table.to_pandas()
    if seed % 2 == 0:  # the dtypes that have a missing value
        frame = frame.astype({"number_int16": "Int16", "number_uint64": "UInt64", "word_bool": "boolean"})
    frame.to_csv(f"{seed}-pandas.csv")
    frame.to_parquet(f"{seed}-pandas.parquet")
    frame.drop(columns=not_in_excel).to_excel(f"{seed}-pandas.xlsx")

    polar = pl.DataFrame(table)
    polar.drop(durations).write_csv(f"{seed}-polars.csv")  # it refuses them
    polar.write_parquet(f"{seed}-polars.parquet")
    polar.drop(not_in_excel).write_excel(f"{seed}-polars.xlsx")


if __name__ == "__main__":
    for seed, rows in ROWS.items():
        write(seed, rows)
