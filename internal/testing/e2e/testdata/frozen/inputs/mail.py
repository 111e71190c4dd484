"""Write mail.zip: a folder of text files for each class, saved in the ways of various editors."""

import zipfile
from pathlib import Path

ENCODINGS = ("utf-8", "utf-8-sig", "cp1252", "utf-16")

with zipfile.ZipFile(
    Path(__file__).with_suffix(".zip"), "x", zipfile.ZIP_DEFLATED
) as archive:
    for number, label in enumerate(("ham", "spam", "NA")):
        for n in range(16):
            end = "\r\n" if n % 3 else "\n"
            text = f" the café of w{4 + number} and w{10 + n}{end}is w{4 + number}{end}"
            name = f"mail/{label}/{n}{'.txt' if n % 5 else ''}"
            archive.writestr(name, text.encode(ENCODINGS[n % 4]))
    for name in ("urls.txt", "unsup/0.txt", "ham/README.txt", "ham/1.txt~"):
        archive.writestr(f"mail/{name}", "not a record")
