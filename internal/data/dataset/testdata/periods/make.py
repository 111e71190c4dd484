"""Writes resampled.json: random exports of sales, and what resample of pandas makes of them."""

import json
import random
from pathlib import Path

import pandas as pd

FREQUENCIES = {"hour": "h", "day": "D", "week": "W-MON", "month": "MS", "quarter": "QS", "year": "YS"}
COMBINE = {"n": "sum", "price": "mean", "low": "min", "high": "max", "stock": "last", "orders": "count"}


def case(period: str, frequency: str, r: random.Random) -> dict[str, object]:
    """Returns shuffled rows with returns and missing prices. Series B begins late, and C ends early."""
    edges = pd.date_range("1968-12-25" if period in ("quarter", "year") else "2023-12-31 20:00", periods=11, freq=frequency, normalize=period != "hour")
    times = [("A", edges[0]), ("A", edges[-1] - pd.Timedelta(seconds=1))]
    for series, first, end in (("A", 0, 10), ("B", 4, 10), ("C", 0, 5)):
        times += [(series, (edges[first] + (edges[end] - edges[first]) * r.random()).floor("s")) for _ in range(7)]
    r.shuffle(times)
    rows = pd.DataFrame(times, columns=["s", "t"])
    for name in COMBINE:
        rows[name] = [None if name == "price" and r.random() < 0.3 else r.randint(-8, 40) / 4 for _ in times]
    want = []
    for series, own in rows.groupby("s", sort=False):
        table = own.set_index("t").sort_index().resample(frequency, closed="left", label="left").agg(COMBINE)
        table = table.reindex(edges[:-1][edges[:-1] >= table.index[0]]).fillna({"n": 0, "orders": 0})
        for at, row in table.iterrows():
            values = ["" if pd.isna(v) else repr(float(v)).removesuffix(".0") for v in row]
            want.append(",".join([series, str(at).removesuffix(" 00:00:00"), *values]))
    return {"period": period, "table": rows.to_csv(index=False), "want": "\n".join(want)}


cases = [case(period, frequency, random.Random(period)) for period, frequency in FREQUENCIES.items()]
Path(__file__).with_name("resampled.json").write_text(json.dumps(cases, indent=1) + "\n")
