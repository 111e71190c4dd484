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

    The settings take turns on the same batches: one to warm up, and then at least two, for at least five seconds. A
    setting that is clearly slower than another drops out, and the trial ends as soon as only one is left.
    """
    # The very first pass also pays for mapping memory. Give it to the setting that is usually fastest, so that this
    # cost cannot make the others drop out.
    seconds: dict[str, list[float]] = {setting: [] for setting in reversed(candidates())}
    if len(seconds) == 1:
        return {DEFAULT: 0.0}
    task.model.train()
    remaining = list(seconds)
    for x, target in itertools.chain.from_iterable(task.data.train.batches(batch) for _ in itertools.count()):
        for setting in remaining:
            began = time.perf_counter()
            with use(setting):
                loss = task.loss(task.model(x), target)
            loss.backward()
            task.model.zero_grad()
            seconds[setting].append(time.perf_counter() - began)
        remaining = contenders({setting: seconds[setting] for setting in remaining})
        times = seconds[remaining[0]]
        if len(remaining) == 1 or (len(times) > 2 and sum(times[1:]) > 5):
            break
    return {setting: statistics.median(times[1:] or times) for setting, times in seconds.items()}


def contenders(seconds: dict[str, list[float]]) -> list[str]:
    """Returns the settings that may still be the fastest, given the times of equally many passes in each."""
    best = min(min(times) for times in seconds.values())
    warm = all(len(times) > 1 for times in seconds.values())
    # A first pass also creates kernels, which takes longer in some settings than in others.
    limit = 1.3 * best if warm else 1.5 * best + 2
    return [setting for setting, times in seconds.items() if min(times) <= limit]
