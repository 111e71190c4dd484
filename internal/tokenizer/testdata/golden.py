"""Trains the tiny tokenizers and records what tokenizers and transformers return.

Run it in this folder. It downloads the tokenizers of PUBLISHED.
"""

import gzip
import hashlib
import json
import random
import struct
from pathlib import Path
from typing import Any

from huggingface_hub import hf_hub_download
from tokenizers import AddedToken, Regex, Tokenizer, models, trainers
from tokenizers import decoders as dec
from tokenizers import normalizers as norm
from tokenizers import pre_tokenizers as pre
from tokenizers import processors as post
from transformers import AutoTokenizer, PreTrainedTokenizerFast

PUBLISHED = [
    "sentence-transformers/all-MiniLM-L6-v2",
    "distilbert/distilbert-base-uncased",
    "FacebookAI/roberta-base",
    "sentence-transformers/paraphrase-multilingual-MiniLM-L12-v2",
    "distilbert/distilgpt2",
    "HuggingFaceTB/SmolLM2-135M-Instruct",
    "HuggingFaceTB/SmolLM3-3B",
]
GPT2 = r"'s|'t|'re|'ve|'m|'ll|'d| ?\p{L}+| ?\p{N}+| ?[^\s\p{L}\p{N}]+|\s+(?!\S)|\s+"
LLAMA3 = (
    r"(?i:'s|'t|'re|'ve|'m|'ll|'d)|[^\r\n\p{L}\p{N}]?\p{L}+|\p{N}{1,3}"
    r"| ?[^\s\p{L}\p{N}]+[\r\n]*|\s*[\r\n]+|\s+(?!\S)|\s+"
)
TEKKEN = (
    r"[^\r\n\p{L}\p{N}]?[\p{Lu}\p{Lt}\p{Lm}\p{Lo}\p{M}]*[\p{Ll}\p{Lm}\p{Lo}\p{M}]+"
    r"|[^\r\n\p{L}\p{N}]?[\p{Lu}\p{Lt}\p{Lm}\p{Lo}\p{M}]+[\p{Ll}\p{Lm}\p{Lo}\p{M}]*"
    r"|\p{N}| ?[^\s\p{L}\p{N}]+[\r\n/]*|\s*[\r\n]+|\s+(?!\S)|\s+"
)
SPECIAL = ["<unk>", "<s>", "</s>", "<|im_start|>", "<|im_end|>", "<|eot_id|>"]
SPECIAL += ["<|start_header_id|>", "<|end_header_id|>"]
FRAGMENTS = [
    *" \t\n\r\x00\x04\x7f\x85\xa0\xad\u2003\u2028\u3000\u200b\u200d\ufeff\ufffd\ue000",
    *"\u0301\u0323\u0308\ufe0f\u093f\u0e33\uff9e\u1100\u1161\u11a8",
    *"aeAÉéİıßſΣςǅﬁ½²Ⅷ①٣ｶＡ™…中한क😀🏽▁Ġ_$^-.,!?'’",
    *["  ", "   ", "\r\n", "\n\n", " ", " ", "'s", "'LL", "'Re", "n't", "do not"],
    *[
        "1",
        "2024",
        "1234567",
        "card",
        " the",
        "Top",
        "##",
        "👩\u200d💻",
        "🇩🇪",
        "a" * 101,
    ],
    *["<s>", "</s>", "<mask>", "[MASK]", "<|im_end|>", "<|endoftext|>", "<unk>"],
    *["<r>", "pin", "Café", "<0x41>", "<|im"],
]
QWEN2_TEMPLATE = r"""{%- if tools %}{{- raise_exception('no tools') }}
{%- elif messages[0]['role'] == 'system' %}
    {{- '<|im_start|>system\n' + messages[0]['content'] + '<|im_end|>\n' }}
{%- else %}
    {{- '<|im_start|>system\nBe helpful.<|im_end|>\n' }}
{%- endif %}
{%- for m in messages %}
    {%- if m.role == "user" or (m.role == "assistant" and not m.tool_calls) %}
        {{- '<|im_start|>' + m.role + '\n' + m.content + '<|im_end|>' + '\n' }}
    {%- endif %}
{%- endfor %}
{%- if add_generation_prompt %}
    {{- '<|im_start|>assistant\n' }}
{%- endif %}
"""
LLAMA3_TEMPLATE = r"""{{- bos_token }}
{%- if not date_string is defined %}{%- set date_string = "26 Jul 2024" %}{%- endif %}
{#- The system message comes first. #}
{%- if messages[0]['role'] == 'system' %}
    {%- set system = messages[0]['content']|trim %}
    {%- set messages = messages[1:] %}
{%- else %}
    {%- set system = "" %}
{%- endif %}
{{- "<|start_header_id|>system<|end_header_id|>\n\n" }}
{%- if tools is not none %}{{- "Tools\n" }}{%- endif %}
{{- "Date: " + date_string + "\n\n" + system + "<|eot_id|>" }}
{%- for m in messages %}
    {%- if not (m.role == 'tool' or 'tool_calls' in m) %}
        {{- '<|start_header_id|>' + m['role'] + '<|end_header_id|>\n\n'
            + m['content'] | trim + '<|eot_id|>' }}
    {%- endif %}
{%- endfor %}
{%- if add_generation_prompt %}
    {{- '<|start_header_id|>assistant<|end_header_id|>\n\n' }}
{%- endif %}
"""
LLAMA2_TEMPLATE = """{{ bos_token }}{% for m in messages %}
  {% if m.role == 'assistant' %}
{{ ' ' + m.content.strip() + eos_token }}{% else %}
[INST] {{ m.content }} [/INST]{% endif %}
{% endfor %}"""
CONVERSATIONS = [
    [("user", "Where is my card?"), ("assistant", "On its way.")],
    [
        ("system", " Be brief.\n"),
        ("user", "Café {{ x }} <b> 😀\u00a0"),
        ("assistant", "user"),
        ("user", "And 12345?"),
        ("assistant", "Yes:\n\n- 中"),
    ],
]
LINES: list[str] = json.loads(Path("lines.json").read_text())
RANDOM = random.Random(1)
HARD = [""] + [
    "".join(RANDOM.choices(FRAGMENTS, k=RANDOM.randint(1, 12))) for _ in range(399)
]


def write(path: str, value: Any) -> None:
    Path(path).parent.mkdir(parents=True, exist_ok=True)
    data = json.dumps(value, ensure_ascii=False, separators=(",", ":")).encode()
    Path(path).write_bytes(gzip.compress(data, mtime=0) if ".gz" in path else data)


def charsmap(rules: dict[str, str]) -> bytes:
    """Builds a double-array trie in which every node has a block of 256 units."""
    units, blocks, texts = [256 << 10] + [0] * 511, {b"": 256}, b""
    for source, target in rules.items():
        key = source.encode()
        for n in range(1, len(key) + 1):
            at = blocks[key[: n - 1]] ^ key[n - 1]
            if key[:n] not in blocks:
                blocks[key[:n]] = len(units)
                units[at] = (at ^ len(units)) << 10 | key[n - 1]
                units += [0] * 256
        units[at] |= 1 << 8
        units[blocks[key]] = 1 << 31 | len(texts)
        texts += target.encode() + b"\0"
    return struct.pack(f"<{len(units) + 1}I", 4 * len(units), *units) + texts


def train(model: Any, normalizer: Any, splitter: Any, **options: Any) -> Any:
    t = Tokenizer(model)
    t.normalizer, t.pre_tokenizer = normalizer, splitter
    options |= {"vocab_size": 600, "special_tokens": SPECIAL, "show_progress": False}
    trainer: Any
    if isinstance(model, models.Unigram):
        trainer = trainers.UnigramTrainer(unk_token="<unk>", **options)
    elif isinstance(model, models.WordPiece):
        trainer = trainers.WordPieceTrainer(**options)
    else:
        trainer = trainers.BpeTrainer(**options)
    t.train_from_iterator(LINES[:400] + HARD[:60] + ["a\n\n\nb"] * 50, trainer)
    t.add_special_tokens([AddedToken("<mask>", lstrip=True)])
    t.add_tokens([AddedToken("<r>", rstrip=True, normalized=False), "Café"])
    t.add_tokens([AddedToken("pin", single_word=True)])
    return t


def finish(t: Any, processor: Any, decoder: Any) -> dict[str, Any]:
    t.post_processor, t.decoder = processor, decoder
    return dict(json.loads(t.to_str()))


def byte_level(normalizer: Any, splitter: Any, processor: Any) -> dict[str, Any]:
    t = train(
        models.BPE(), normalizer, splitter, initial_alphabet=pre.ByteLevel.alphabet()
    )
    return finish(t, processor, dec.ByteLevel())


def regex(pattern: str) -> Any:
    to_bytes = pre.ByteLevel(add_prefix_space=False, use_regex=False)
    return pre.Sequence([pre.Split(Regex(pattern), "isolated"), to_bytes])


def with_bytes(spec: dict[str, Any]) -> dict[str, Any]:
    vocab = spec["model"]["vocab"]
    for token in (f"<0x{b:02X}>" for b in range(256)):
        if isinstance(vocab, list):
            vocab.append([token, 0.0])
        else:
            vocab.setdefault(token, len(vocab))
    spec["model"]["byte_fallback"] = True
    return dict(json.loads(Tokenizer.from_str(json.dumps(spec)).to_str()))


def tiny() -> dict[str, dict[str, Any]]:
    ends = ("</s>", 2), ("<s>", 1)
    start = post.TemplateProcessing("<s> $A", "<s> $A <s>:1 $B:1", [ends[1]])
    rules = {"\t": " ", "\r": " ", "\xa0": " ", "\u200b": "", "ﬁ": "fi", "²": "2"}
    compiled = norm.Precompiled(charsmap(rules | {"e\u0301": "é", "Ａ": "A"}))
    spaces = norm.Sequence([norm.Prepend("▁"), norm.Replace(" ", "▁")])
    unspace = dec.Sequence(
        [dec.Replace("▁", " "), dec.ByteFallback(), dec.Fuse(), dec.Strip(" ", 1, 0)]
    )
    splits = [
        pre.Punctuation("merged_with_previous"),
        pre.Split(" ", "merged_with_next"),
        pre.Split(Regex("[a-e]+"), "contiguous", invert=True),
        pre.Digits(False),
    ]
    bert = train(
        models.WordPiece(unk_token="<unk>"),
        norm.BertNormalizer(),
        pre.BertPreTokenizer(),
    )
    llama2 = train(
        models.BPE(unk_token="<unk>"), spaces, pre.Split("▁", "merged_with_next")
    )
    llama2.pre_tokenizer = None
    xlmr = train(
        models.Unigram(),
        norm.Sequence([compiled, norm.Replace(Regex(" {2,}"), " ")]),
        pre.Sequence([pre.WhitespaceSplit(), pre.Metaspace()]),
    )
    first = train(models.Unigram(), norm.NFKC(), pre.Metaspace("▁", "first", False))
    words = train(
        models.BPE(unk_token="<unk>", fuse_unk=True),
        norm.Sequence([norm.NFKD(), norm.StripAccents(), norm.Lowercase()]),
        pre.Whitespace(),
        continuing_subword_prefix="##",
        end_of_word_suffix="</w>",
    )
    cut = train(
        models.BPE(unk_token="<unk>"),
        norm.Sequence([norm.Strip(), norm.NFD()]),
        pre.Sequence(splits),
    )
    digits = pre.Sequence([pre.Digits(True), pre.ByteLevel(add_prefix_space=False)])
    specs = {
        "bert": finish(bert, post.BertProcessing(*ends), dec.WordPiece()),
        "roberta": byte_level(None, pre.ByteLevel(), post.RobertaProcessing(*ends)),
        "gpt2": byte_level(None, regex(GPT2), post.ByteLevel()),
        "smollm": byte_level(None, digits, None),
        "qwen2": byte_level(norm.NFC(), regex(LLAMA3.replace("{1,3}", "")), None),
        "llama3": byte_level(
            None, regex(LLAMA3), post.Sequence([post.ByteLevel(), start])
        ),
        "tekken": byte_level(None, regex(TEKKEN), start),
        "llama2": with_bytes(finish(llama2, start, unspace)),
        "xlmr": finish(xlmr, start, dec.Metaspace()),
        "unigram-bytes": with_bytes(finish(first, None, unspace)),
        "affixes": finish(words, None, None),
        "splits": finish(cut, None, dec.Fuse()),
    }
    specs["llama3"]["model"]["ignore_merges"] = True
    del specs["llama3"]["model"]["merges"][-100:]  # so that ignore_merges matters
    for name in ("bert", "roberta", "xlmr"):  # as older files are written
        del specs[name]["model"]["type"]
    old = specs["roberta"]["model"]
    old["merges"] = [" ".join(pair) for pair in old["merges"]]
    return specs


def digest(rows: list[Any]) -> list[str]:
    """Returns a digest for each 100 rows, written as Go's fmt.Println writes them."""
    text = [
        (row if isinstance(row, str) else f"[{' '.join(map(str, row))}]") + "\n"
        for row in rows
    ]
    blocks = ("".join(text[i : i + 100]) for i in range(0, len(text), 100))
    return [hashlib.sha256(block.encode()).hexdigest()[:8] for block in blocks]


def expect(t: Any) -> dict[str, Any]:
    t.no_padding()
    t.no_truncation()
    hard = [t.encode(s).ids for s in HARD]
    size = t.get_vocab_size()
    noise = [[(i * 7919 + j * j * 31) % size for j in range(8)] for i in range(200)]
    out = {
        "lines": [t.encode(s).ids for s in LINES],
        "hard": hard,
        "decoded": [t.decode(ids, i % 2 == 0) for i, ids in enumerate(hard)],
        "noise": [t.decode(ids, False) for ids in noise],
        "pairs": [],
    }
    for i in range(200):
        t.enable_truncation(6 + i % 60)
        e = t.encode(LINES[i], HARD[i], add_special_tokens=i % 3 > 0)
        out["pairs"].append(e.ids + e.type_ids)
    return {key: digest(rows) for key, rows in out.items()}


def chats(t: Any) -> list[dict[str, Any]]:
    out = []
    for turns in CONVERSATIONS:
        messages = [{"role": role, "content": content} for role, content in turns]
        for prompt, part in ((False, messages), (True, messages[:-1])):
            options = {"add_generation_prompt": prompt, "return_dict": False}
            text = t.apply_chat_template(part, tokenize=False, **options)
            ids = t.apply_chat_template(part, tokenize=True, **options)
            out.append({"messages": part, "prompt": prompt, "text": text, "ids": ids})
    return out


def main() -> None:
    golden: dict[str, Any] = {"hard": HARD, "tiny": {}, "published": {}}
    templates = {
        "qwen2": (QWEN2_TEMPLATE, "<|im_end|>"),
        "llama3": (LLAMA3_TEMPLATE, "<|eot_id|>"),
        "llama2": (LLAMA2_TEMPLATE, "</s>"),
    }
    for name, spec in tiny().items():
        write(f"tiny/{name}.json.gz", spec)
        case: dict[str, Any] = {}
        golden["tiny"][name] = case
        case["digests"] = expect(Tokenizer.from_str(json.dumps(spec)))
        if name in templates:
            template, eos = templates[name]
            config = {"chat_template": template, "bos_token": "<s>", "eos_token": eos}
            t = Tokenizer.from_str(json.dumps(spec))
            case["config"] = config
            case["chats"] = chats(PreTrainedTokenizerFast(tokenizer_object=t, **config))
    for repo in PUBLISHED:
        path = Path(hf_hub_download(repo, "tokenizer.json"))
        case = {}
        golden["published"][f"hf://{repo}@{path.parent.name}"] = case
        case["digests"] = expect(Tokenizer.from_file(str(path)))
        if "Instruct" in repo:
            case["chats"] = chats(AutoTokenizer.from_pretrained(repo))
    write("golden.json.gz", golden)


if __name__ == "__main__":
    main()
