"""Writes one small table with pandas, pyarrow, polars, openpyxl, XlsxWriter and NumPy, and files with special types.

Run it in this folder.
"""

import datetime as dt
import decimal
import uuid
from typing import Any

import numpy as np
import openpyxl
import pandas as pd
import polars as pl
import pyarrow as pa
import pyarrow.parquet as pq
import xlsxwriter

ROWS = 12


def table() -> pd.DataFrame:
    """Returns the table that every file named same-* holds."""
    i = np.arange(ROWS)
    return pd.DataFrame(
        {
            "count": i * 977 - 3000,
            "price": np.where(i == 4, np.nan, np.round(1.125 + i * 0.371, 3)),
            "city": [
                None if n == 7 else ["Köln", "A & B <c>", "Oslo"][n // 4] for n in i
            ],
            "member": i % 3 == 0,
            "day": pd.Timestamp("2024-01-30 06:30") + pd.to_timedelta(i * 37, unit="h"),
            "y": i * i / 8,
        }
    )


def same(df: pd.DataFrame) -> None:
    df.to_csv("same.csv", index=False)
    with (
        open("same.csv", "rb") as plain,
        pa.CompressedOutputStream("same-pandas.csv.zst", "zstd") as packed,
    ):
        packed.write(plain.read())
    df.astype({"city": "category", "price": "float32"}).set_axis(
        df.index.to_numpy()[::-1] ** 2
    ).to_parquet("same-pandas.parquet")
    arrow = pa.Table.from_pandas(df, preserve_index=False).replace_schema_metadata()
    options: dict[str, Any] = {"store_schema": False, "write_statistics": False}
    pq.write_table(
        arrow,
        "same-v2.parquet",
        compression="zstd",
        data_page_version="2.0",
        row_group_size=5,
        use_dictionary=False,
        **options,
    )
    pq.write_table(
        arrow,
        "same-int96.parquet",
        compression="gzip",
        version="1.0",
        use_deprecated_int96_timestamps=True,
        **options,
    )
    pq.write_table(arrow, "same-lz4.parquet", compression="lz4", **options)
    pl.DataFrame(arrow).write_parquet("same-polars.parquet")
    pl.DataFrame(arrow).write_excel("same-polars.xlsx")
    df.to_excel("same-pandas.xlsx", engine="openpyxl")
    types = {
        "count": ">i4",
        "price": "<f4",
        "city": "U9",
        "member": "?",
        "day": "M8[m]",
        "y": ">f2",
    }
    np.save(
        "same-records.npy",
        np.rec.fromarrays(
            [df[c].fillna("") if c == "city" else df[c] for c in types],
            dtype=np.dtype(list(types.items()), align=True),
        ),
    )


def report(df: pd.DataFrame) -> None:
    """Writes the table as a person would: after a cover sheet, below a title, formatted, merged, with a remark and a total."""
    with xlsxwriter.Workbook("same-report.xlsx", {"date_1904": True}) as book:
        book.add_worksheet("About").write("A1", "Sales of 2024")
        sheet = book.add_worksheet("Sales")
        money, day = (
            book.add_format({"num_format": '#,##0 "days"'}),
            book.add_format({"num_format": "d/m/yy"}),
        )
        sheet.merge_range("B2:G2", "Sales")
        sheet.write_row("B5", list(df.columns))
        sheet.merge_range("D6:D9", "Köln")
        for n, row in enumerate(df.to_dict("records"), start=5):
            sheet.write(n, 1, row["count"], money)
            if pd.notna(row["price"]):
                sheet.write(n, 2, row["price"], money)
            if n > 8 and pd.notna(row["city"]):
                sheet.write_rich_string(n, 3, row["city"][:2], money, row["city"][2:])
            sheet.write(n, 4, row["member"])
            sheet.write_datetime(n, 5, row["day"], day)
            sheet.write_formula(n, 6, f"=(ROW()-6)^2/8+0*B{n + 1}", None, row["y"])
        sheet.write("I8", "check this")
        sheet.write_row(ROWS + 6, 1, ["Total", 36.1])


def special() -> None:
    columns = {
        "decimal": pa.array(
            [
                decimal.Decimal("-0.05"),
                None,
                decimal.Decimal("12345678901234567890.10"),
            ],
            pa.decimal128(24, 2),
        ),
        "u64": pa.array([2**64 - 1, 0, None], pa.uint64()),
        "u32": pa.array([2**32 - 1, 0, None], pa.uint32()),
        "i8": pa.array([-128, 0, None], pa.int8()),
        "half": pa.array(np.array([0.1, np.nan, -2], np.float16)),
        "zoned": pa.array(
            [
                pd.Timestamp("2024-07-01 02:00:00.5", tz="Europe/Berlin"),
                None,
                pd.Timestamp("1969-12-31 23:59:59.25", tz="Europe/Berlin"),
            ]
        ),
        "date": pa.array([dt.date(1960, 2, 29), None, dt.date(2024, 1, 1)]),
        "time": pa.array([dt.time(13, 45), None, dt.time(0, 0, 1)]),
        "null": pa.nulls(3),
        "uuid": pa.array([uuid.UUID(int=1).bytes, None, None], pa.uuid()),
        "binary": pa.array([b"\xff\x00", b"text", None]),
        "tags": pa.array([["a", 'b "c"'], [], None]),
        "nested": pa.array([[[1, None], [], None], [[2]], None]),
        "place": pa.array([{"x": 1.5, "near": ["p"]}, None, {"x": None, "near": []}]),
        "map": pa.array(
            [[("k", 1), ("l", None)], [], None], pa.map_(pa.string(), pa.int32())
        ),
    }
    pq.write_table(
        pa.table(columns),
        "types.parquet",
        compression="brotli",
        store_schema=False,
        write_statistics=False,
    )
    whole = pd.DataFrame({"x": [41.0, -1.0], "y": [1, 2]})
    whole.to_parquet("whole.parquet")
    np.save("whole.npy", whole.to_records(index=False))
    book = openpyxl.Workbook()
    sheet = book.worksheets[0]
    sheet.append(["x", "time", "old", "text", "y"])
    sheet.append([0.1 + 0.2, dt.time(13, 45), dt.date(1900, 1, 31), "007", "=A2*2"])
    sheet.append([1e-9, None, dt.date(2024, 2, 29), "two\nlines", "#N/A"])
    texts = book.create_sheet("texts")
    for row in (["x", "y"], ["1,125", 2.125], ["0,5", 3]):
        texts.append(row)
    book.save("types.xlsx")
    np.save(
        "fortran.npy", np.asfortranarray(np.arange(-3, 9).reshape(4, 3).astype(">i2"))
    )
    np.save("objects.npy", np.array([1, "a"], dtype=object))


def runs() -> None:
    """Writes booleans in runs of every length from 1 to 40, which version 2 pages store run-length encoded."""
    lengths = np.arange(1, 41)
    table = pd.DataFrame({"odd": np.repeat(lengths % 2 == 1, lengths)})
    table.to_parquet("runs.parquet", data_page_version="2.0")


def times() -> None:
    """Writes durations within lists and structs, and times with number formats that have zeros."""
    wait = dt.timedelta(seconds=90.5)
    trip = pa.struct({"stops": pa.int64(), "wait": pa.duration("ms")})
    columns = {
        "waits": pa.array([[wait]], pa.list_(pa.duration("ns"))),
        "trip": pa.array([{"stops": 2, "wait": wait}], trip),
    }
    pq.write_table(pa.table(columns), "times.parquet")
    book = openpyxl.Workbook()
    sheet = book.worksheets[0]
    sheet.append(["hour", "wait"])
    sheet.append([pd.Timestamp("2024-01-01 01:00"), wait])
    sheet["A2"].number_format = "yyyy-mm-dd hh:00"
    book.save("times.xlsx")


def lookalikes() -> None:
    """Writes periods, which are stored as integers, and Namibia's code beside a null."""
    columns = {
        "month": pd.period_range("2020-01", periods=4, freq="M"),
        "country": ["DE", None, "NA", "NA"],
        "y": [1.5, 2.5, 0.5, 4.5],
    }
    pd.DataFrame(columns).to_parquet("lookalikes.parquet")


if __name__ == "__main__":
    same(table())
    report(table())
    special()
    runs()
    times()
    lookalikes()
