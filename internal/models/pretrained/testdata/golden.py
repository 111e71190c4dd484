"""Writes tiny random models of every text family, and what transformers and PEFT compute with them.

    python golden.py [NAME...]    needs torch, transformers and peft

Each folder has config.json and model.safetensors as save_pretrained wrote them, and golden.json:
a batch of token ids, the outputs, a continuation, and the losses of ten steps of AdamW in every mode.
"""

import json
import sys
from pathlib import Path
from typing import Any

import peft
import torch
import transformers as tf
from safetensors.torch import load_file, save_file

HERE = Path(__file__).parent
VOCABULARY, LABELS, RANK, ALPHA, STEPS, LR = 40, 3, 2, 4, 10, 0.01
LENGTHS = [5, 1, 70, 9]  # one is longer than a block of queries

BERT = {"hidden_size": 8, "intermediate_size": 12, "num_attention_heads": 2, "num_hidden_layers": 2, "max_position_embeddings": 74}
LLAMA = {**BERT, "num_attention_heads": 4, "num_key_value_heads": 2, "hidden_size": 16}
LLAMA3 = {"rope_type": "llama3", "rope_theta": 100.0, "factor": 8.0, "low_freq_factor": 1.0, "high_freq_factor": 4.0,
          "original_max_position_embeddings": 32}
YARN = {"rope_type": "yarn", "rope_theta": 100.0, "factor": 4.0, "original_max_position_embeddings": 32}
WINDOW = {"use_sliding_window": True, "sliding_window": 6}  # shorter than the text that is generated
GEMMA3 = {"full_attention": {"rope_type": "linear", "rope_theta": 1000.0, "factor": 8.0},
          "sliding_attention": {"rope_type": "default", "rope_theta": 50.0}}
GEMMA4 = {**LLAMA, "num_attention_heads": 2, "head_dim": 6, "global_head_dim": 8, "sliding_window": 6, "final_logit_softcapping": 2.0,
          "layer_types": ["sliding_attention", "full_attention"], "rope_parameters": {
              **GEMMA3, "full_attention": {"rope_type": "proportional", "rope_theta": 100.0, "partial_rotary_factor": 0.5}}}
LONGROPE = {"rope_type": "longrope", "rope_theta": 100.0, "partial_rotary_factor": 0.75, "short_factor": [1.0, 1.5, 2.0], "long_factor": [2.0, 4.0, 8.0]}
QWEN35 = {**LLAMA, "head_dim": 8, "num_attention_heads": 2, "num_key_value_heads": 1, "layer_types": ["linear_attention", "full_attention"],
          "linear_num_key_heads": 2, "linear_num_value_heads": 4, "linear_key_head_dim": 6, "linear_value_head_dim": 4,
          "rms_norm_eps": 1e-3}  # with less, the norm of so narrow a head amplifies rounding errors
MROPE = {"rope_type": "default", "rope_theta": 100.0, "partial_rotary_factor": 0.75, "mrope_section": [1, 1, 1], "mrope_interleaved": True}
MODELS: dict[str, tuple[str, dict[str, Any]]] = {
    "bert": ("bert", BERT),
    "distilbert": ("distilbert", {"dim": 8, "hidden_dim": 12, "n_heads": 2, "n_layers": 2, "max_position_embeddings": 72}),
    "roberta": ("roberta", {**BERT, "type_vocab_size": 1}),
    "xlm-roberta": ("xlm-roberta", {**BERT, "type_vocab_size": 1, "num_hidden_layers": 1}),
    "mpnet": ("mpnet", BERT),
    "modernbert": ("modernbert", {**BERT, "num_hidden_layers": 3, "global_attn_every_n_layers": 2, "local_attention": 6, "local_rope_theta": 50.0,
                                  "classifier_pooling": "mean", "pad_token_id": 1, **{f"{t}_token_id": 0 for t in ("bos", "eos", "cls", "sep")}}),
    "gpt2": ("gpt2", {"n_embd": 8, "n_head": 2, "n_layer": 2, "n_positions": 80, "bos_token_id": 0, "eos_token_id": 0}),
    "llama": ("llama", {**LLAMA, "tie_word_embeddings": True}),
    "llama3": ("llama", {**LLAMA, "head_dim": 8, "num_hidden_layers": 1, "rope_parameters": LLAMA3}),
    "qwen2": ("qwen2", LLAMA),
    "qwen3": ("qwen3", {**LLAMA, "head_dim": 6, "tie_word_embeddings": True}),
    "qwen2-yarn": ("qwen2", {**LLAMA, **WINDOW, "num_attention_heads": 2, "num_key_value_heads": 1, "max_window_layers": 1,
                             "rope_parameters": YARN}),
    "mistral": ("mistral", {**LLAMA, "head_dim": 6, "sliding_window": 6}),
    "smollm3": ("smollm3", {**LLAMA, "no_rope_layer_interval": 2, "pad_token_id": None, "bos_token_id": 0, "eos_token_id": 0}),
    "gemma3": ("gemma3_text", {**LLAMA, "head_dim": 6, "query_pre_attn_scalar": 3, "sliding_window": 6, "rope_parameters": GEMMA3,
                               "layer_types": ["sliding_attention", "full_attention"]}),
    "gemma3-multimodal": ("gemma3", {**LLAMA, "num_hidden_layers": 1, "head_dim": 4}),
    "gemma4": ("gemma4_text", {**GEMMA4, "hidden_size_per_layer_input": 0, "attention_k_eq_v": True, "num_global_key_value_heads": 1}),
    "gemma4-e": ("gemma4", {**GEMMA4, "num_hidden_layers": 4, "layer_types": ["sliding_attention", "full_attention"] * 2, "num_key_value_heads": 1,
                            "num_kv_shared_layers": 2, "use_double_wide_mlp": True, "hidden_size_per_layer_input": 8,
                            "vocab_size_per_layer_input": VOCABULARY}),
    "gemma4-unified": ("gemma4_unified_text", GEMMA4),
    "qwen3.5": ("qwen3_5", {**QWEN35, "rope_parameters": MROPE}),
    "qwen3.5-text": ("qwen3_5_text", {**QWEN35, "linear_num_value_heads": 2, "tie_word_embeddings": True, "rope_parameters": {**MROPE, **YARN}}),
    "phi4-mini": ("phi3", {**LLAMA, "num_attention_heads": 2, "num_key_value_heads": 1, "max_position_embeddings": 2368,
                           "original_max_position_embeddings": 74, "rope_parameters": LONGROPE, "tie_word_embeddings": True,
                           "pad_token_id": None, "eos_token_id": 0}),
}
TOWER = {"hidden_size": 4, "intermediate_size": 4, "num_hidden_layers": 1, "num_attention_heads": 1, "patch_size": 2}
MULTIMODAL: dict[str, dict[str, Any]] = {  # besides text_config
    "qwen3_5": {"vision_config": {"depth": 1, "hidden_size": 4, "intermediate_size": 4, "num_heads": 1, "patch_size": 2, "out_hidden_size": 16,
                                  "num_position_embeddings": 4}},
    "gemma3": {"vision_config": {**TOWER, "image_size": 4}, "mm_tokens_per_image": 1},
    "gemma4": {"vision_config": {**TOWER, "num_key_value_heads": 1, "head_dim": 4, "position_embedding_size": 4, "use_clipped_linears": True}},
}
DECODERS = {*MULTIMODAL, "gemma4_text", "gemma4_unified_text", "phi3", "qwen3_5_text",
            "gpt2", "llama", "qwen2", "qwen3", "mistral", "smollm3", "gemma3_text"}
HEADS = ("classifier", "pooler", "head.dense", "head.norm")


def make_batch(family: str) -> dict[str, torch.Tensor]:
    """Returns a padded batch. Half of a decoder's tokens are a prompt, which has no loss."""
    ids = torch.randint(2, VOCABULARY, (len(LENGTHS), max(LENGTHS)))
    position, length = torch.arange(max(LENGTHS))[None], torch.tensor(LENGTHS)[:, None]
    if family in ("roberta", "xlm-roberta", "mpnet"):  # their positions do not count a <pad> within a text
        ids[2, [0, 30, 31]] = ids[3, [4, 8]] = 1
    batch = {"input_ids": ids.masked_fill(position >= length, 1), "attention_mask": (position < length).long()}
    if family == "bert":
        batch["token_type_ids"] = (position >= length // 2).long()
    if family == "xlm-roberta":  # as for a pair of texts
        batch["token_type_ids"] = torch.zeros_like(ids)
    if family in DECODERS:
        batch["labels"] = ids.masked_fill((position >= length) | (position < length // 2), -100)
    else:
        batch["labels"] = torch.randint(LABELS, (len(LENGTHS),))
    return batch


def numbers(t: torch.Tensor) -> list[float]:
    return [float(f"{x:.7g}") for x in t.flatten().tolist()]


def train(model: Any, batch: dict[str, torch.Tensor], mode: str) -> dict[str, Any]:
    """Returns the losses, and the initial adapters under lockstep's names."""
    start = {}
    for module in model.modules():
        if isinstance(module, torch.nn.Embedding):  # lockstep also trains the vectors of a <pad> within a text
            module.padding_idx = None
    if mode == "lora":
        linear = (torch.nn.Linear, tf.pytorch_utils.Conv1D)
        targets = [n for n, m in model.named_modules() if isinstance(m, linear) and not any(h in n for h in (*HEADS, "lm_head", "vision", "visual"))]
        prefix = model.base_model_prefix + (".language_model." if model.config.model_type in MULTIMODAL else ".")
        config = peft.LoraConfig(r=RANK, lora_alpha=ALPHA, target_modules=targets, fan_in_fan_out=model.config.model_type == "gpt2")
        model = peft.inject_adapter_in_model(config, model)
        start = {n.removeprefix(prefix).replace(".default", ""): numbers(p) for n, p in model.named_parameters() if "lora_A" in n}
    for name, p in model.named_parameters():
        p.requires_grad_(mode == "full" or "lora_" in name or any(h in name for h in HEADS))
    optimizer = torch.optim.AdamW([p for p in model.parameters() if p.requires_grad], lr=LR, eps=1e-6, weight_decay=0)
    losses = []
    for _ in range(STEPS):
        optimizer.zero_grad()
        loss = model.eval()(**batch).loss  # eval turns dropout off
        loss.backward()
        optimizer.step()
        losses.append(loss.item())
    return {"losses": losses, "start": start}


def generate(model: Any, prompt: list[int]) -> dict[str, Any]:
    """Returns the likeliest continuation, and the scores of its tokens, computed with the KV cache."""
    out = model.generate(torch.tensor([prompt]), do_sample=False, max_new_tokens=8, eos_token_id=None, pad_token_id=1, use_cache=True,
                         output_logits=True, return_dict_in_generate=True)
    return {"tokens": out.sequences[0, len(prompt):].tolist(), "logits": numbers(torch.cat(out.logits))}


def write(name: str) -> None:
    family, settings = MODELS[name]
    torch.manual_seed(1)
    auto: Any = tf.AutoModelForCausalLM if family in DECODERS else tf.AutoModelForSequenceClassification
    settings = {**settings, "vocab_size": VOCABULARY}
    if family == "qwen3_5":  # AutoModelForCausalLM would build the text model alone
        auto = tf.AutoModelForImageTextToText
    if family in MULTIMODAL:
        settings = {"text_config": settings, **MULTIMODAL[family]}
    model = auto.from_config(tf.AutoConfig.for_model(family, num_labels=LABELS, **settings))
    with torch.no_grad():
        for p in [*model.parameters(), *(b for n, b in model.named_buffers() if n.endswith("layer_scalar"))]:
            p.add_(torch.randn_like(p) * 0.2)
        for n, p in model.named_parameters():
            if family.startswith("gemma4") and n.endswith("q_norm.weight"):  # its scores are not scaled
                p.mul_(0.3)
            if n.endswith("A_log"):  # some heads remember for longer than a chunk
                p.copy_(torch.linspace(-5, 1, len(p)))
    folder = HERE / name
    model.save_pretrained(folder, max_shard_size="12KB" if name == "qwen2" else "1GB")
    (folder / "generation_config.json").unlink(missing_ok=True)
    batch = make_batch(family)
    logits = model.eval()(**batch).logits
    if family in DECODERS:
        logits = torch.stack([row[n - 1] for row, n in zip(logits, LENGTHS, strict=True)])
    golden: dict[str, Any] = {"logits": numbers(logits), "modes": {}}
    for key in ("input_ids", "token_type_ids"):
        golden[key] = [row[:n].tolist() for row, n in zip(batch[key], LENGTHS, strict=True)] if key in batch else None
    golden["labels"] = None if family in DECODERS else batch["labels"].tolist()
    if family in DECODERS:
        golden["generated"] = generate(model, golden["input_ids"][0])
    for mode in ["full", "lora"] + ([] if family in DECODERS else ["frozen"]):
        golden["modes"][mode] = train(auto.from_pretrained(folder), batch, mode)
        exact = train(auto.from_pretrained(folder).double(), batch, mode) if mode == "full" else golden["modes"][mode]
        error = max(abs(a - b) for a, b in zip(exact["losses"], golden["modes"][mode]["losses"], strict=True))
        assert error < 5e-5, f"{name} amplifies rounding errors: float64 changes a loss by {error}"
    write_json(folder / "golden.json", golden)


class EmbeddingGemma(torch.nn.Module):
    """The modules of sentence-transformers that EmbeddingGemma has. For a loss, the embedding serves as the logits of the labels."""

    base_model_prefix = "model"

    def __init__(self, folder: Path) -> None:
        super().__init__()
        self.model = tf.AutoModel.from_pretrained(folder)
        self.config = self.model.config
        self.dense = torch.nn.ParameterList(load_file(folder / f"{i}_Dense/model.safetensors")["linear.weight"] for i in (2, 3))

    def forward(self, input_ids: torch.Tensor, attention_mask: torch.Tensor, labels: torch.Tensor) -> Any:
        mask = attention_mask[..., None]
        mean = (self.model(input_ids, attention_mask).last_hidden_state * mask).sum(1) / mask.sum(1)
        y: Any = torch.nn.functional.normalize(mean @ self.dense[0].T @ self.dense[1].T)
        loss: Any = torch.nn.functional.cross_entropy(y, labels)
        return tf.modeling_outputs.SequenceClassifierOutput(loss=loss, logits=y)


def write_json(file: Path, value: object) -> None:
    file.parent.mkdir(exist_ok=True)
    file.write_text(json.dumps(value, separators=(",", ":")) + "\n")


def write_embeddinggemma(folder: Path) -> None:
    torch.manual_seed(1)
    model = tf.AutoModel.from_config(tf.AutoConfig.for_model("gemma3_text", vocab_size=VOCABULARY, use_bidirectional_attention=True, **MODELS["gemma3"][1]))
    with torch.no_grad():
        for p in model.parameters():
            p.add_(torch.randn_like(p) * 0.2)
    model.save_pretrained(folder)
    modules = {"": "Transformer", "1_Pooling": "Pooling", "2_Dense": "Dense", "3_Dense": "Dense", "4_Normalize": "Normalize"}
    write_json(folder / "modules.json", [{"idx": i, "name": str(i), "path": path, "type": f"sentence_transformers.models.{kind}"}
                                         for i, (path, kind) in enumerate(modules.items())])
    write_json(folder / "1_Pooling/config.json", {"word_embedding_dimension": 16, "pooling_mode_mean_tokens": True, "include_prompt": True})
    write_json(folder / "config_sentence_transformers.json", {"prompts": {"query": "q ", "document": "d ", "Clustering": "c "}})
    for path, inputs, outputs in ("2_Dense", 16, 24), ("3_Dense", 24, LABELS):
        write_json(folder / path / "config.json", {"in_features": inputs, "out_features": outputs, "bias": False,
                                                   "activation_function": "torch.nn.modules.linear.Identity"})
        save_file({"linear.weight": torch.randn(outputs, inputs) * 0.2}, folder / path / "model.safetensors")
    batch = make_batch("embeddinggemma")
    write_json(folder / "golden.json", {
        "logits": numbers(EmbeddingGemma(folder).eval()(**batch).logits), "labels": batch["labels"].tolist(),
        "input_ids": [row[:n].tolist() for row, n in zip(batch["input_ids"], LENGTHS, strict=True)],
        "modes": {mode: train(EmbeddingGemma(folder), batch, mode) for mode in ("full", "lora")}})


if __name__ == "__main__":
    for model_name in sys.argv[1:] or [*MODELS, "embeddinggemma"]:
        if model_name == "embeddinggemma":
            write_embeddinggemma(HERE / model_name)
        else:
            write(model_name)
