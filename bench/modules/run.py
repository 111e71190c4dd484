"""Times the steps of PyTorch modules: as jobs of lockstep.torch, as the same networks in lockstep's own layers, and in eager PyTorch.

    python bench/modules/run.py [NETWORK…] > bench/results/modules.md

It needs torch, timm, the package in python/ and the command lockstep. All three train in float32 on all cores, with AdamW on
random records. Two steps of warm-up are not timed. PyTorch uses its fused optimizer, and the faster of its memory formats.
"""

import json
import os
import re
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from datetime import date
from pathlib import Path
from typing import Any, NamedTuple

import lockstep.torch
import timm
import torch
from torch import Tensor, nn
from torch.nn import functional
from torch.utils.data import TensorDataset

ROOT = Path(__file__).parents[2]
sys.path.append(str(ROOT / "python/tests/pytorch"))
from modules import GPT

ROUNDS = 3
WARM_UP = 2
TOKENS = 256


class Network(NamedTuple):
    module: Callable[[], nn.Module]
    own: str  # the field model, in lockstep's layers
    record: tuple[int, ...]  # the shape of an image, or the length of a text
    batch: int
    steps: int  # that are timed


class Tagger(nn.Module):
    def __init__(self) -> None:
        super().__init__()
        self.tokens, self.head = nn.Embedding(TOKENS, 128), nn.Linear(512, TOKENS)
        self.lstm = nn.LSTM(128, 256, 2, batch_first=True, bidirectional=True)

    def forward(self, ids: Tensor) -> Tensor:
        return self.head(self.lstm(self.tokens(ids))[0])


def encoder() -> nn.Module:
    layer = nn.TransformerEncoderLayer(256, 4, 1024, 0, batch_first=True)
    return nn.Sequential(nn.Embedding(TOKENS, 256), nn.TransformerEncoder(layer, 4), nn.Linear(256, TOKENS))


def own_layers(job: str) -> str:
    return (ROOT / f"bench/large/jobs/{job}.yaml").read_text().split("\nmodel:")[1].split("\nloss:")[0]


def of_timm(name: str, job: str, batch: int, steps: int) -> Network:
    return Network(lambda: timm.create_model(name, num_classes=10), own_layers(job), (3, 224, 224), batch, steps)


ENCODER = "[{residual: [{attention: 4}]}, layer_norm, {residual: [{dense: 1024}, relu, {dense: 256}]}, layer_norm]"
LSTM = "{lstm: {units: 256, bidirectional: true}}"
NETWORKS = {
    "GPT, 4 x 768": Network(lambda: GPT(TOKENS, 128, 768, 12, 4), own_layers("gpt128"), (128,), 8, 3),
    "TransformerEncoder, 4 x 256": Network(encoder, f"[{{embedding: 256}}, {{repeat: {{times: 4, layers: {ENCODER}}}}}, dense]", (64,), 32, 9),
    "LSTM tagger, 2 x 256": Network(Tagger, f"[{{embedding: 128}}, {LSTM}, {LSTM}, dense]", (32,), 32, 20),
    "ResNet-18": of_timm("resnet18", "resnet18", 16, 3),
    "ViT-Ti/16": of_timm("vit_tiny_patch16_224", "vit-tiny", 16, 3),
    "ConvNeXt-T": of_timm("convnext_tiny", "convnext", 4, 3),
}


def loss(logits: Tensor, target: Tensor) -> Tensor:
    return functional.cross_entropy(logits.flatten(0, -2), target.flatten())


def records(network: Network) -> TensorDataset:
    shape = (network.batch * (WARM_UP + network.steps + 1), *network.record)
    if len(network.record) == 1:
        return TensorDataset(torch.randint(TOKENS, shape), torch.randint(TOKENS, shape))
    return TensorDataset(torch.randn(shape), torch.arange(shape[0]) % 10)


def time_job(network: Network, job: Path) -> float:
    """Return the records per second, from the start of the first timed step to the start of the step after the last."""
    trace, model = job.with_name("trace.json"), job.with_name("model.safetensors")
    flags = ["--workers=1", "--runs=none", "--checkpoint-dir=none", f"--out={model}", f"--trace={trace}"]
    done = subprocess.run([os.getenv("LOCKSTEP_PROGRAM", "lockstep"), "train", job, *flags], capture_output=True, text=True, check=False)
    if done.returncode:
        sys.exit(done.stderr)
    starts = sorted(event["ts"] for event in json.loads(trace.read_text())["traceEvents"] if event["name"] == "data")
    assert len(starts) == WARM_UP + network.steps + 1, starts
    return float(network.batch * network.steps / (starts[-1] - starts[WARM_UP]) * 1e6)


def time_eager(network: Network, data: TensorDataset, layout: torch.memory_format, steps: int) -> float:
    module = network.module().to(memory_format=layout)
    optimizer = torch.optim.AdamW(module.parameters(), 1e-4, fused=True)
    x, y = data[: network.batch]
    x, seconds = x.contiguous(memory_format=layout), []
    for _ in range(WARM_UP + steps):
        start = time.perf_counter()
        optimizer.zero_grad()
        loss(module(x), y).backward()
        optimizer.step()
        seconds.append(time.perf_counter() - start)
    return network.batch / statistics.mean(seconds[WARM_UP:])


def row(name: str, network: Network, folder: Path) -> str:
    module, data = network.module(), records(network)
    arguments: dict[str, Any] = {"loss": loss, "optimizer": torch.optim.AdamW(module.parameters(), 1e-4), "epochs": 1, "batch_size": network.batch}
    start = time.perf_counter()
    job = lockstep.torch.save(folder, module, data, **arguments)
    conversion = time.perf_counter() - start
    kept = [line for line in job.read_text().splitlines() if re.match("name|epochs|global_batch|lanes|data|optimizer|loss|metrics", line)]
    (own := folder / "own.yaml").write_text("\n".join([*kept, f"model: {network.own}\n"]))
    layouts = [torch.contiguous_format, torch.channels_last][: 1 + (len(network.record) == 3)]
    layout = layouts[0] if len(layouts) == 1 else max(layouts, key=lambda layout: time_eager(network, data, layout, 1))
    rounds = [(time_job(network, job), time_job(network, own), time_eager(network, data, layout, network.steps)) for _ in range(ROUNDS)]
    ratios = [[speeds[0] / speeds[other] for speeds in rounds] for other in (1, 2)]
    cells = [f"**{statistics.median(r):.2f}** ({min(r):.2f} to {max(r):.2f})" for r in ratios]
    return f"| {name} | {network.batch} | {statistics.median(r[0] for r in rounds):.3g} | {' | '.join(cells)} | {conversion:.0f} |"


def main() -> None:
    cpu = re.findall(r"model name\s*: (.*)", Path("/proc/cpuinfo").read_text())
    print(f"# PyTorch modules as jobs\n\n{cpu[0]}, {len(cpu)} cores, PyTorch {torch.__version__}, {date.today()}.")
    print(f"Medians of {ROUNDS} rounds, with their range; above 1, the job of `lockstep.torch` is faster. [The script](../modules/run.py) has the method.\n")
    print("| network | batch | records/s | **over lockstep's own layers** | **over eager PyTorch** | conversion and comparison, s |\n|---|" + "---:|" * 5)
    for name, network in NETWORKS.items():
        if len(sys.argv) == 1 or name.startswith(tuple(sys.argv[1:])):
            with tempfile.TemporaryDirectory() as folder:
                print(row(name, network, Path(folder)), flush=True)


if __name__ == "__main__":
    main()
