"""Writes words.json: the ids of lists of words, as with is_split_into_words. Run it in this folder."""

import gzip
import json

from tokenizers import Tokenizer

SENTENCES = [
    ["The", "Harbour", "Council", "met", "in", "São", "Paulo", ",", "didn't", "it", "?"],
    ["Jose\u0301", "İstanbul", "😀", "a😀b", "\u200b", "", "東京", "New York", " x", "ﬁn", "U.S.", "1,000"],
    ["[SEP]", "<s>", "a<mask>b", "\ufe0f"],
    [],
]


def main() -> None:
    cases = []
    for name in ("bert", "roberta", "xlmr"):
        with gzip.open(f"tiny/{name}.json.gz") as packed:
            spec = json.load(packed)
        if spec["pre_tokenizer"]["type"] == "ByteLevel":  # transformers demands it for lists of words
            spec["pre_tokenizer"]["add_prefix_space"] = True
        tokenizer = Tokenizer.from_str(json.dumps(spec))
        for words in SENTENCES:
            e = tokenizer.encode(words, is_pretokenized=True)
            origins = [-1 if w is None else w for w in e.word_ids]
            cases.append({"tokenizer": name, "words": words, "ids": e.ids, "origins": origins})
    with open("words.json", "w") as f:
        f.write("[\n" + ",\n".join(json.dumps(c) for c in cases) + "\n]\n")


if __name__ == "__main__":
    main()
