"""Writes minilm.json: the embeddings that sentence-transformers computes for a few texts.

    python minilm.py    needs sentence-transformers
"""

import json
from pathlib import Path

from sentence_transformers import SentenceTransformer

MODEL, COMMIT = "sentence-transformers/all-MiniLM-L6-v2", "1110a243fdf4706b3f48f1d95db1a4f5529b4d41"
TEXTS = ["I am still waiting on my card?", "Où est le café, 東京?", "One two three four five six. " * 40 + "Truncated."]

if __name__ == "__main__":
    vectors = SentenceTransformer(MODEL, revision=COMMIT, device="cpu").encode(TEXTS)
    embeddings = [[round(float(x), 7) for x in vector] for vector in vectors]
    golden = {"model": f"hf://{MODEL}@{COMMIT}", "texts": TEXTS, "embeddings": embeddings}
    Path(__file__).with_suffix(".json").write_text(json.dumps(golden, separators=(",", ":")) + "\n")
