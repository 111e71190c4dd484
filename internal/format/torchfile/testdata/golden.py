"""Writes one state dict in each format of torch.save, the same tensors as safetensors, and files that must be refused.

    python golden.py    needs torch and safetensors

It also writes the weights of tiny models of internal/models/pretrained as pytorch_model.bin.
"""

import json
from pathlib import Path

import torch
from safetensors.torch import load_file, save_file

HERE = Path(__file__).parent
MODELS = HERE.parents[3] / "internal/models/pretrained/testdata"


def write_formats() -> None:
    torch.manual_seed(1)
    state = torch.nn.Sequential(torch.nn.Linear(3, 2), torch.nn.BatchNorm1d(2)).state_dict()
    x = torch.randn(4, 5, 6)
    state.update({
        "whole": x, "tied": x, "row": x[2], "permuted": x.permute(2, 0, 1), "stepped": x[1:, ::2, 1::3], "scalar": x[1, 2, 3], "empty": x[:, :0],
        "expanded": torch.arange(5).expand(3, -1), "half": x[0].half().T, "bfloat16": x[1].bfloat16(), "double": x[2].double(),
        "mask": x[0] > 0, "bytes": torch.arange(300).byte(), "int32": torch.arange(3).int(), "größe": torch.nn.Parameter(x[3].clone()),
    })
    save_file({name: t.detach().contiguous().clone() for name, t in state.items()}, HERE / "expected.safetensors")
    state.update({"step": 1 << 40, "settings": {"lr": 0.1, "betas": [1, -2], "name": None}})
    torch.save(state, HERE / "zip.bin")
    torch.save(dict(state), HERE / "protocol4.bin", pickle_protocol=4)
    torch.save(state, HERE / "legacy.bin", _use_new_zipfile_serialization=False)
    torch.save(torch.nn.Linear(1, 1), HERE / "module.bin")
    torch.save({"model": {"x": x[0, 0].clone()}}, HERE / "nested.bin")
    torch.save({"x": torch.eye(2).to_sparse()}, HERE / "sparse.bin")


def write_models() -> None:
    """Llama gets the legacy format and a tied head, and Qwen2 two shards."""
    llama = load_file(MODELS / "llama/model.safetensors")
    llama["lm_head.weight"] = llama["model.embed_tokens.weight"]
    (MODELS / "pickled/llama").mkdir(parents=True, exist_ok=True)
    torch.save(llama, MODELS / "pickled/llama/pytorch_model.bin", _use_new_zipfile_serialization=False)
    folder = MODELS / "pickled/qwen2"
    shards: dict[str, str] = {}
    folder.mkdir(exist_ok=True)
    for file in sorted((MODELS / "qwen2").glob("*.safetensors")):
        tensors, name = load_file(file), f"pytorch_{file.stem}.bin"
        torch.save({key: t.clone() for key, t in tensors.items()}, folder / name)
        shards |= dict.fromkeys(tensors, name)
    (folder / "pytorch_model.bin.index.json").write_text(json.dumps({"metadata": {}, "weight_map": shards}) + "\n")


if __name__ == "__main__":
    write_formats()
    write_models()
