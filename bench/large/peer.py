"""Trains one network of the benchmark in PyTorch, on the files that lockstep gets.

Usage: peer.py NETWORK DATA [--compile] [--threads N]. Each line on stdin is a number of steps; the
answer is a line of JSON with the records and seconds of these steps. With WORLD_SIZE, RANK and
MASTER_ADDR in the environment, the ranks divide each batch and train with DistributedDataParallel.
"""

import argparse
import csv
import itertools
import json
import os
import sys
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import torch
from torch import Tensor, nn
from torch.nn import functional

Batch = tuple[Tensor, ...]  # inputs, and the target last
RANK, WORLD = int(os.environ.get("RANK", "0")), int(os.environ.get("WORLD_SIZE", "1"))


@dataclass
class Task:
    """A network with its data, as in the job file of the same name."""

    model: nn.Module
    batches: Iterator[Batch]
    loss: Callable[[Tensor, Tensor], Tensor] = functional.cross_entropy
    clip: bool = False
    # Compiling repeated blocks one by one is much quicker where the shapes vary.
    blocks: list[nn.Module] = field(default_factory=list)
    sparse: bool = False


def share(records: int, batch: int) -> Iterator[Tensor]:
    """Yields this rank's indices of one shuffled batch after the other."""
    while True:
        for indices in torch.randperm(records)[: records // batch * batch].split(batch):
            yield indices[RANK::WORLD]


def photos(data: Path, batch: int) -> Iterator[Batch]:
    import torchvision
    from torchvision.transforms import v2

    crop = v2.Compose([v2.Resize(224), v2.CenterCrop(224), v2.PILToTensor()])
    decoded = list(torchvision.datasets.ImageFolder(data / "photos", crop))  # once, as in lockstep
    x, y = torch.stack([image for image, _ in decoded]), torch.tensor([label for _, label in decoded])
    return ((x[i].to(torch.float32, memory_format=torch.channels_last).div_(255), y[i]) for i in share(len(y), batch))


def images(name: str, data: Path) -> Task:
    import torchvision

    options = {"stochastic_depth_prob": 0.0} if name in ("convnext_tiny", "efficientnet_b0") else {}
    model = torchvision.models.get_model(name, num_classes=10, **options)
    return Task(model.to(memory_format=torch.channels_last), photos(data, 16))


class Logits(nn.Module):
    """The logits of a model of transformers, one row for each target."""

    def __init__(self, model: Any, **options: bool) -> None:
        super().__init__()
        self.model, self.options = model, options

    def forward(self, x: Tensor) -> Tensor:
        return self.model(x, **self.options).logits.flatten(0, -2)


def vit(data: Path) -> Task:
    import transformers

    name = "google/vit-base-patch16-224"
    model = transformers.AutoModelForImageClassification.from_pretrained(name, num_labels=10, ignore_mismatched_sizes=True)
    return Task(Logits(model), photos(data, 8))


class Block(nn.Module):
    """A pre-norm transformer block."""

    def __init__(self, width: int, heads: int) -> None:
        super().__init__()
        self.heads = heads
        self.norm, self.qkv, self.out = nn.LayerNorm(width), nn.Linear(width, 3 * width), nn.Linear(width, width)
        self.mlp = nn.Sequential(nn.LayerNorm(width), nn.Linear(width, 4 * width), nn.GELU(), nn.Linear(4 * width, width))

    def forward(self, x: Tensor) -> Tensor:
        q, k, v = self.qkv(self.norm(x)).unflatten(2, (3, self.heads, -1)).permute(2, 0, 3, 1, 4)
        x = x + self.out(functional.scaled_dot_product_attention(q, k, v, is_causal=True).transpose(1, 2).flatten(2))
        return x + self.mlp(x)


class GPT(nn.Module):
    def __init__(self, tokens: int, length: int) -> None:
        super().__init__()
        self.embedding, self.positions = nn.Embedding(tokens, 768), nn.Parameter(0.02 * torch.randn(length, 768))
        nn.init.normal_(self.embedding.weight, std=0.02)
        self.layers = nn.Sequential(*(Block(768, 12) for _ in range(4)), nn.LayerNorm(768), nn.Linear(768, tokens))

    def forward(self, x: Tensor) -> Tensor:
        return self.layers(self.embedding(x) + self.positions).flatten(0, 1)


def gpt(length: int, data: Path) -> Task:
    text = (data / "text.txt").read_text()
    index = {c: i for i, c in enumerate(sorted(set(text)))}
    windows = torch.tensor([index[c] for c in text]).unfold(0, length + 1, length)
    return Task(GPT(len(index), length), ((windows[i, :-1], windows[i, 1:].flatten()) for i in share(len(windows), 8)))


def by_length(rows: list[list[int]], batch: int) -> Iterator[tuple[list[int], Tensor, Tensor]]:
    """Yields indices, padded tokens and the mask of batches of similar length, which need little padding."""
    order = sorted(range(len(rows)), key=lambda i: len(rows[i]))
    batches = [order[i : i + batch][RANK::WORLD] for i in range(0, len(order) - batch + 1, batch)]
    # Any few batches in a row cover short and long texts alike, so a short run is not biased.
    batches = [b for _, b in sorted(enumerate(batches), key=lambda b: (b[0] * 0.618034 + 0.5) % 1)]
    for indices in itertools.cycle(batches):
        tokens = nn.utils.rnn.pad_sequence([torch.tensor(rows[i]) for i in indices], batch_first=True, padding_value=-1)
        yield indices, tokens.clamp(min=0), (tokens >= 0).long()


class Classifier(nn.Module):
    def __init__(self, encoder: Any, classes: int) -> None:
        super().__init__()
        self.encoder, self.head = encoder, nn.Linear(encoder.config.hidden_size, classes)

    def forward(self, tokens: Tensor, mask: Tensor) -> Tensor:
        hidden = self.encoder(tokens, attention_mask=mask).last_hidden_state
        return self.head((hidden * mask[..., None]).sum(1) / mask.sum(1, keepdim=True))


def intents(name: str, data: Path) -> Task:
    import transformers

    with (data / "intents.csv").open(newline="") as file:
        rows = list(csv.DictReader(file))
    classes = sorted({row["category"] for row in rows})
    labels = torch.tensor([classes.index(row["category"]) for row in rows])
    ids = transformers.AutoTokenizer.from_pretrained(name)([row["text"] for row in rows])["input_ids"]
    distilbert = "distilbert" in name
    encoder = transformers.AutoModel.from_pretrained(name, **{} if distilbert else {"add_pooling_layer": False})
    blocks = (encoder.transformer if distilbert else encoder.encoder).layer
    batches = ((tokens, mask, labels[i]) for i, tokens, mask in by_length(ids, 32))
    return Task(Classifier(encoder, len(classes)), batches, clip=True, blocks=list(blocks))


def text_windows(name: str, data: Path) -> Iterator[Batch]:
    import transformers

    ids = transformers.AutoTokenizer.from_pretrained(name)((data / "text.txt").read_text())["input_ids"]
    windows = torch.tensor(ids).unfold(0, 129, 128)
    return ((windows[i, :-1], windows[i, 1:].flatten()) for i in share(len(windows), 8))


def smollm2(data: Path) -> Task:
    import peft
    import transformers

    name = "HuggingFaceTB/SmolLM2-135M-Instruct"
    base = transformers.AutoModelForCausalLM.from_pretrained(name, dtype=torch.float32)
    model = peft.get_peft_model(base, peft.LoraConfig(r=16, lora_alpha=32, target_modules="all-linear"))
    return Task(Logits(model, use_cache=False), text_windows(name, data), clip=True, blocks=list(base.model.layers))


def distilgpt2(data: Path) -> Task:
    import transformers

    name = "distilbert/distilgpt2"
    return Task(Logits(transformers.AutoModelForCausalLM.from_pretrained(name), use_cache=False), text_windows(name, data), clip=True)


class Factorization(nn.Module):
    def __init__(self, sizes: list[int], sparse: bool) -> None:
        super().__init__()
        self.users, self.items = (nn.Embedding(size, 64, sparse=sparse) for size in sizes)
        for table in (self.users, self.items):
            nn.init.normal_(table.weight, std=0.1)

    def forward(self, ids: Tensor) -> Tensor:
        return (self.users(ids[:, 0]) * self.items(ids[:, 1])).sum(1)


def recommender(sparse: bool, data: Path) -> Task:
    import numpy as np

    rows = torch.from_numpy(np.loadtxt(data / "ratings.csv", delimiter=",", skiprows=1, dtype=np.int64))
    ids, stars = rows[:, :2], rows[:, 2].float() - 3
    model = Factorization((ids.amax(0) + 1).tolist(), sparse)
    return Task(model, ((ids[i], stars[i]) for i in share(len(ids), 1024)), functional.mse_loss, sparse=sparse)


TASKS: dict[str, Callable[[Path], Task]] = {
    "resnet18": lambda data: images("resnet18", data),
    "resnet50": lambda data: images("resnet50", data),
    "mobilenetv2": lambda data: images("mobilenet_v2", data),
    "convnext": lambda data: images("convnext_tiny", data),
    "gpt128": lambda data: gpt(128, data),
    "gpt1024": lambda data: gpt(1024, data),
    "minilm": lambda data: intents("sentence-transformers/all-MiniLM-L6-v2", data),
    "smollm2": smollm2,
    "recommender": lambda data: recommender(False, data),
    "recommender-lazy": lambda data: recommender(True, data),
    "resnext50": lambda data: images("resnext50_32x4d", data),
    "efficientnet": lambda data: images("efficientnet_b0", data),
    "vit": vit,
    "distilbert": lambda data: intents("distilbert/distilbert-base-uncased", data),
    "distilgpt2": distilgpt2,
}


def trainer(task: Task, compiled: bool) -> Callable[[], int]:
    """Returns a function that trains one step and returns its number of records."""
    model = task.model.train()
    trained = [p for p in model.parameters() if p.requires_grad]
    optimizer = torch.optim.SparseAdam(trained, 1e-4) if task.sparse else torch.optim.AdamW(trained, 1e-4, fused=True)
    if compiled:
        for module in task.blocks or [model]:
            module.compile()
        task.loss = torch.compile(task.loss)
    if WORLD > 1:
        torch.distributed.init_process_group("gloo")
        model = nn.parallel.DistributedDataParallel(model, gradient_as_bucket_view=True)

    def step() -> int:
        *inputs, target = next(task.batches)
        task.loss(model(*inputs), target).backward()
        if task.clip:
            nn.utils.clip_grad_norm_(trained, 1.0, foreach=True)
        optimizer.step()
        optimizer.zero_grad()
        return len(inputs[0]) * WORLD

    return step


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("network", choices=TASKS)
    parser.add_argument("data", type=Path)
    parser.add_argument("--compile", action="store_true")
    parser.add_argument("--threads", type=int, default=os.cpu_count())
    args = parser.parse_args()
    torch.set_num_threads(args.threads)
    torch.manual_seed(1)
    step = trainer(TASKS[args.network](args.data), args.compile)
    for line in sys.stdin:
        began = time.perf_counter()
        records = sum(step() for _ in range(int(line)))
        print(json.dumps({"records": records, "seconds": time.perf_counter() - began}), flush=True)


if __name__ == "__main__":
    main()
