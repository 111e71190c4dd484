"""Generates text with transformers in float32, greedily and with a KV cache.

Usage: generate.py MODEL PROMPT. Each line on stdin is a number of tokens; the answer
is a line of JSON with the tokens and their seconds, the prompt included.
"""

import json
import sys
import time

import torch
import transformers


def main() -> None:
    name, prompt = sys.argv[1:]
    tokenizer = transformers.AutoTokenizer.from_pretrained(name)
    model = transformers.AutoModelForCausalLM.from_pretrained(name, dtype=torch.float32).eval()
    inputs = tokenizer(prompt, return_tensors="pt")
    for line in sys.stdin:
        tokens = int(line)
        began = time.perf_counter()
        with torch.inference_mode():
            model.generate(**inputs, min_new_tokens=tokens, max_new_tokens=tokens, do_sample=False)
        print(json.dumps({"records": tokens, "seconds": time.perf_counter() - began}), flush=True)


if __name__ == "__main__":
    main()
