"""The settings in which PyTorch can compute a job, and a trial that finds the fastest on this CPU."""

import itertools
import statistics
import time

import torch
from peer_networks import Task

DEFAULT, ONEDNN, BFLOAT16 = "default", "oneDNN", "bfloat16"


def use(setting: str) -> torch.autocast:
    """Switches to a setting, and returns the context for forward passes.

    By default float32 products go to the BLAS, which is MKL on x86. Permitting bfloat16 inside them sends
    them to oneDNN. It makes use of that permission only on some CPUs, and otherwise computes in float32.
    """
    torch.backends.mkldnn.matmul.fp32_precision = "bf16" if setting == ONEDNN else "ieee"  # type: ignore[attr-defined]
    return torch.autocast("cpu", torch.bfloat16, enabled=setting == BFLOAT16)


def candidates() -> list[str]:
    """Returns the settings that can pay on this CPU. All but BFLOAT16 compute in float32."""
    settings = [DEFAULT]
    use(ONEDNN)
    x = torch.rand(256, 256)
    if torch.ops.mkldnn._is_mkldnn_bf16_supported() and torch.equal(x @ torch.eye(256), x):
        settings.append(ONEDNN)
    if any(present for feature, present in torch.cpu.get_capabilities().items() if feature.endswith("bf16")):
        settings.append(BFLOAT16)
    return settings


def trial(task: Task, batch: int) -> dict[str, float]:
    """Returns the median seconds of a forward and backward pass in each setting.

    The settings take turns on the same batches: one to warm up, and then at least two, for at least five seconds.
    """
    seconds: dict[str, list[float]] = {setting: [] for setting in candidates()}
    if len(seconds) == 1:
        return {DEFAULT: 0.0}
    task.model.train()
    for x, target in itertools.chain.from_iterable(task.data.train.batches(batch) for _ in itertools.count()):
        for setting, times in seconds.items():
            began = time.perf_counter()
            with use(setting):
                loss = task.loss(task.model(x), target)
            loss.backward()
            task.model.zero_grad()
            times.append(time.perf_counter() - began)
        if len(seconds[DEFAULT]) > 2 and sum(seconds[DEFAULT][1:]) > 5:
            break
    return {setting: statistics.median(times[1:]) for setting, times in seconds.items()}
