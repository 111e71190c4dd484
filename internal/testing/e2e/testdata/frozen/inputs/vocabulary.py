"""Writes vocabulary.zip, which holds a text of 1,200 distinct words. The archive must never change."""

import random
import zipfile

LETTERS = "abcdefghijklmnop"

generator = random.Random(1)
words = [a + b + c for a in LETTERS for b in LETTERS for c in LETTERS][:1200]
text = words * 2 + generator.choices(words, [1 / (rank + 1) for rank in range(len(words))], k=1200)
generator.shuffle(text)

with zipfile.ZipFile("vocabulary.zip", "w") as archive:
    archive.writestr(zipfile.ZipInfo("many-words.txt", (2027, 1, 10, 0, 0, 0)), " ".join(text) + "\n", zipfile.ZIP_DEFLATED)
