"""Exports MiniLM and ResNet-18 from PyTorch to ONNX, for peer.py: export.py DIR."""

import sys
from pathlib import Path

import timm
import torch
from onnxruntime.transformers.optimizer import optimize_model
from transformers import AutoModel, AutoTokenizer

MINILM = "sentence-transformers/all-MiniLM-L6-v2"


class Embedder(torch.nn.Module):
    """MiniLM with the mean pooling and normalization of sentence-transformers."""

    def __init__(self) -> None:
        super().__init__()
        self.bert = AutoModel.from_pretrained(MINILM, attn_implementation="eager")

    def forward(self, ids: torch.Tensor) -> torch.Tensor:
        return torch.nn.functional.normalize(self.bert(input_ids=ids).last_hidden_state.mean(1))


def main(folder: Path) -> None:
    AutoTokenizer.from_pretrained(MINILM).backend_tokenizer.save(str(folder / "tokenizer.json"))
    minilm = str(folder / "minilm.onnx")
    torch.onnx.export(
        Embedder().eval(),
        (torch.ones(1, 8, dtype=torch.int64),),
        minilm,
        input_names=["input"],
        dynamic_axes={"input": {1: "length"}},
        dynamo=False,
    )
    optimize_model(minilm, "bert", num_heads=12, hidden_size=384).save_model_to_file(minilm)
    resnet = timm.create_model("resnet18.a1_in1k", pretrained=True).eval()
    torch.onnx.export(resnet, (torch.zeros(1, 3, 224, 224),), str(folder / "resnet.onnx"), input_names=["input"], dynamo=False)


if __name__ == "__main__":
    main(Path(sys.argv[1]))
