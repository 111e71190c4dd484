#!/usr/bin/env python3
"""Writes retrieval.json: what sentence-transformers computes with the tiny BERT of internal/models/pretrained for
prompts, lists of hard negatives and its retrieval evaluators. retrieval_test.go reads it.

Run: python3 testdata/retrieval.py
"""

import json
import random
import tempfile
from pathlib import Path
from typing import Any

import torch
from sentence_transformers import CrossEncoder, SentenceTransformer
from sentence_transformers.cross_encoder.evaluation import (
    CrossEncoderRerankingEvaluator,
)
from sentence_transformers.sentence_transformer.evaluation import (
    InformationRetrievalEvaluator,
)
from sentence_transformers.sentence_transformer.losses import (
    MultipleNegativesRankingLoss,
)
from sentence_transformers.sentence_transformer.modules import (
    Normalize,
    Pooling,
    Transformer,
)
from transformers import BertForSequenceClassification, BertTokenizer

BERT = Path(__file__).parents[3] / "internal/models/pretrained/testdata/bert"
PROMPTS = {"query": "w4 w5 ", "document": "w6 "}
TEXT = "w7 w8 w9"
Row = dict[str, Any]


def make_rows() -> list[Row]:
    """Returns 12 queries with 1 or 2 positives and 0 to 12 negatives. No text occurs twice."""
    rng = random.Random(1)

    def texts(n: int, begin: str = "") -> list[str]:
        return [begin + " ".join(f"w{rng.randrange(7, 40)}" for _ in range(rng.randrange(3, 6))) for _ in range(n)]

    queries = texts(12)
    counts = [2, 0, 3, 1, 2, 3, 12, 12, 11, 4, 5, 12]
    return [
        {"query": q, "pos": texts(1 + (i >= 6 and i % 2 == 0), q[: q.rindex(" ") + 1] * (i % 3 > 0)), "neg": texts(n)}
        for i, (q, n) in enumerate(zip(queries, counts, strict=True))
    ]


def save_reranker(folder: str) -> None:
    """Saves the BERT with its first output, and a cased tokenizer of the words w4 to w39."""
    model = BertForSequenceClassification.from_pretrained(BERT)
    model.classifier.weight.data, model.classifier.bias.data = model.classifier.weight[:1], model.classifier.bias[:1]
    model.config.num_labels = 1
    model.save_pretrained(folder)
    words = ["[PAD]", "[UNK]", "[CLS]", "[SEP]"] + [f"w{i}" for i in range(4, 40)]
    BertTokenizer(vocab={w: i for i, w in enumerate(words)}, do_lower_case=False, mask_token="[PAD]").save_pretrained(folder)


def embedder(folder: str, include_prompt: bool = True, lower: bool = False) -> SentenceTransformer:
    modules = [Transformer(folder, do_lower_case=lower), Pooling(8, "mean", include_prompt=include_prompt), Normalize()]
    return SentenceTransformer(modules=modules, prompts=PROMPTS).eval()


def embeddings(model: SentenceTransformer) -> dict[str, list[float]]:
    return {"": model.encode(TEXT).tolist(), "query": model.encode_query(TEXT).tolist(), "document": model.encode_document(TEXT).tolist()}


def train(model: SentenceTransformer, rows: list[Row]) -> dict[str, Any]:
    """Takes ten steps of SGD on all rows, without dropout."""
    columns = [
        ([r["query"] for r in rows], "query"),
        ([r["pos"][0] for r in rows], "document"),
        ([text for r in rows for text in r["neg"]], "document"),
    ]
    criterion, optimizer = MultipleNegativesRankingLoss(model), torch.optim.SGD(model.parameters(), lr=0.002)
    before, losses = embeddings(model), []
    for _ in range(10):
        vectors = [model(model.preprocess(texts, prompt=PROMPTS[role]))["sentence_embedding"] for texts, role in columns]
        loss = criterion.compute_loss_from_embeddings(vectors, torch.empty(0))
        optimizer.zero_grad()
        loss.backward()
        optimizer.step()
        losses.append(loss.item())
    return {"before": before, "losses": losses, "after": embeddings(model)}


def search(model: SentenceTransformer, rows: list[Row]) -> dict[str, float]:
    corpus = {text: text for r in rows for text in r["pos"] + r["neg"]}
    queries, relevant = {r["query"]: r["query"] for r in rows}, {r["query"]: set(r["pos"]) for r in rows}
    found = InformationRetrievalEvaluator(queries, corpus, relevant)(model)
    return {name: float(found[f"cosine_{name}@10"]) for name in ("ndcg", "mrr", "recall")}


def rerank(model: CrossEncoder, samples: list[Row]) -> dict[str, float]:
    found = CrossEncoderRerankingEvaluator(samples, always_rerank_positives=False)(model)
    return {name: float(found[f"{name}@10"]) for name in ("ndcg", "mrr")}


def retrieved(model: SentenceTransformer, rows: list[Row], n: int) -> list[Row]:
    """Returns each query with the n documents that the model finds for it."""
    corpus = [text for r in rows for text in r["pos"] + r["neg"]]
    scores = model.similarity(model.encode_query([r["query"] for r in rows]), model.encode_document(corpus))
    return [
        {"query": r["query"], "positive": r["pos"], "documents": [corpus[i] for i in best]}
        for r, best in zip(rows, scores.topk(n).indices, strict=True)
    ]


def main() -> None:
    rows = make_rows()
    with tempfile.TemporaryDirectory() as folder:
        save_reranker(folder)
        reranker = CrossEncoder(folder)
        case = {
            "rows": rows,
            "with_prompt": train(embedder(folder), rows[:6]),
            "without_prompt": train(embedder(folder, include_prompt=False), rows[:6]),
            "lower": embedder(folder, lower=True).encode(TEXT.upper()).tolist(),
            "search": search(embedder(folder), rows),
            "rerank": rerank(reranker, [{"query": r["query"], "positive": r["pos"], "negative": r["neg"]} for r in rows]),
            "rerank_retrieved": rerank(reranker, retrieved(embedder(folder), rows, 20)),
        }
    Path(__file__).with_suffix(".json").write_text(json.dumps(case) + "\n")


if __name__ == "__main__":
    main()
