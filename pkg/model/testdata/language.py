"""Records what transformers computes in float32 with real language models: python language.py > language.json."""

import json
from typing import Any

import torch
from transformers import AutoModelForCausalLM, AutoTokenizer

MODELS = {
    "HuggingFaceTB/SmolLM2-135M-Instruct@12fd25f77366fa6b3b4b768ec3050bf629380bac": "What is the capital of France?",
    "distilbert/distilgpt2@2290a62682d06624634c1f46a6ad5be0f47f38aa": "The history of the café begins in",
}
TOKENS = 24
STRIDE = 997


def record(name: str, prompt: str) -> dict[str, Any]:
    """Returns the prompt's ids, every STRIDE-th logit after it, and the greedy continuation."""
    repo, revision = name.split("@")
    tokenizer: Any = AutoTokenizer.from_pretrained(repo, revision=revision)
    model: Any = AutoModelForCausalLM.from_pretrained(repo, revision=revision, dtype=torch.float32)
    text = prompt
    if tokenizer.chat_template:
        text = tokenizer.apply_chat_template([{"role": "user", "content": prompt}], add_generation_prompt=True, tokenize=False)
    ids = tokenizer(text, return_tensors="pt").input_ids
    with torch.no_grad():
        logits = model(ids).logits[0, -1]
    new = model.generate(ids, attention_mask=torch.ones_like(ids), do_sample=False, max_new_tokens=TOKENS)[0, ids.shape[1] :]
    return {
        "model": f"hf://{name}",
        "prompt": prompt,
        "ids": ids[0].tolist(),
        "stride": STRIDE,
        "logits": [round(x, 5) for x in logits[::STRIDE].tolist()],
        "limit": TOKENS,
        "text": tokenizer.decode(new, skip_special_tokens=True),
        "tokens": len(new),
        "stopped": new[-1].item() == tokenizer.eos_token_id,
    }


if __name__ == "__main__":
    print(json.dumps([record(name, prompt) for name, prompt in MODELS.items()]))
