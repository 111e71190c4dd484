"""Prints chrf.json: pairs of answer and reference, with the chrF of sacrebleu."""

import json

import sacrebleu  # type: ignore[import-not-found,unused-ignore]

PAIRS = [
    ("The cat sat on the mat.", "A cat is sitting on the mat."),
    ("same", "same"),
    ("", "nothing was written"),
    ("nothing was expected", ""),
    ("a long answer to a short one", "no"),
    ("aaaa", "aaaaaaaa"),
    ("Grüße\taus\u00a0Köln\x1f!", "grüße aus Köln"),
    ("東京は晴れ🙂", "東京は雨です🙂"),
    ("xyz", "abc"),
]

cases = [
    {"pairs": pairs, "chrf": sacrebleu.corpus_chrf([a for a, _ in pairs], [[r for _, r in pairs]]).score}
    for pairs in [*([pair] for pair in PAIRS), PAIRS]
]
print(json.dumps({"sacrebleu": sacrebleu.__version__, "cases": cases}))
