"""fit knows for every step whether the loss depends on a counter, and code that only logs a counter still trains."""

import itertools
import json
import math
import os
import shutil
import sys
from collections import defaultdict, deque
from collections.abc import Callable
from functools import partial
from typing import Any

import numpy as np
import pytest
import torch
from test_changes import Batch, LightningModule, Script, refused
from torch import Tensor, nn
from torch.optim import lr_scheduler

from lockstep.torch._compare import _isolation

pytestmark = pytest.mark.filterwarnings("ignore:.*will not be updated during the training", "error:fit could not check")

TABLE = [1.0] * 1000
TABLE[617] = 2.0

# Each of these is 1 in the first, the middle and the last of 1,000 steps.
FACTORS: dict[str, Callable[[Any], Any]] = {
    "period": lambda step: 2 if step % 7 == 4 else 1,
    "one step": lambda step: 2 if step == 617 else 1,
    "float on the left": lambda step: 2 if 6.0 < 0.01 * step < 6.1 else 1,
    "two conditions": lambda step: 2 if step > 600 and step % 100 == 17 else 1,
    "tuple": lambda step: 2 if step in (617, 618) else 1,
    "set": lambda step: 2 if step in {617, 618} else 1,
    "index": lambda step: [1, 1, 1, 1, 2, 1, 1][step % 7],
    "int": lambda step: 1 + int(step // 100 == 6),
    "NumPy": lambda step: float(np.where(step // 100 == 6, 2, 1)),
    "text": lambda step: 2 if f"{step % 7}" == "4" else 1,
}


def save(factor: Callable[[Any], Any]) -> None:
    script = Script(module := LightningModule(4, 1))
    script.save(step=lambda batch: script.loss(batch) * factor(module.global_step), epochs=250)


@pytest.mark.parametrize("name", FACTORS)
def test_a_factor_that_differs_in_a_few_steps(name: str) -> None:
    with refused("changes during the training .global_step.*lambda step"):
        save(FACTORS[name])


def test_a_refusal_has_the_first_step_that_differs() -> None:
    with refused("differently in step 22. "):
        save(lambda step: 2 if step > 20 else 1)


def test_a_counter_with_too_many_values_is_refused(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("lockstep.torch._compare._constancy._MAX_TRIALS", 4)
    with refused("cannot rule out.*TABLE.step"):
        save(lambda step: TABLE[step])


def test_the_counters_of_the_script_and_of_its_scheduler() -> None:
    def step(batch: Batch) -> Tensor:
        state["calls"] += 1
        return script.loss(batch) * (2 if state["calls"] % 100 == 17 else 1)

    script, state = Script(), {"calls": 0}
    with refused("changes during the training .state.'calls'.*% 100 == 17"):
        script.save(step=step, epochs=250)

    scheduler = lr_scheduler.LambdaLR(script.optimizer, lambda step: 0.5 if step == 617 else 1)
    with refused("changes during the training .the scheduler.*in step 618"):
        script.save(step=lambda batch: script.loss(batch) * scheduler.get_last_lr()[0], scheduler=scheduler, scheduler_step="batch", epochs=250)


def test_a_ramp_that_ends_within_the_first_calls_of_fit() -> None:
    def step(batch: Batch) -> Tensor:
        state["calls"] += 1
        return script.loss(batch) * min(1, state["calls"] / 2)

    script, state = Script(), {"calls": 0}
    with refused("changes during the training .state.'calls'.*in step 1"):
        script.save(step=step)


ITERATORS: dict[str, Callable[[], Any]] = {
    "count": itertools.count,
    "list": lambda: iter([0] * 100 + [200] * 1000),
    "generator": lambda: (i for i in range(2000)),
}


@pytest.mark.parametrize("name", ITERATORS)
def test_an_iterator_that_reaches_the_loss(name: str) -> None:
    def step(batch: Batch) -> Tensor:
        return script.loss(batch) * (2 if next(state["steps"]) >= 100 else 1)

    script, state = Script(), {"steps": ITERATORS[name]()}
    with refused("advances an iterator.*next.state"):
        script.save(step=step, epochs=250)


def test_an_iterator_that_is_advanced_without_next() -> None:
    def step(batch: Batch) -> Tensor:
        return script.loss(batch) * (2 if count() >= 100 else 1)

    script, count = Script(), itertools.count().__next__
    with refused("advances an iterator .count."):
        script.save(step=step, epochs=250)


ADVANCES: dict[str, Callable[[Any], int]] = {
    "islice": lambda held: sum(itertools.islice(held["count"], 1)),
    "method": lambda held: held["pair"][0].__next__(),
    "bound method": lambda held: held["list"][0](),
    "send": lambda held: held["generator"].send(None),
}


@pytest.mark.parametrize("name", ADVANCES)
def test_an_iterator_in_a_container(name: str) -> None:
    def step(batch: Batch) -> Tensor:
        return script.loss(batch) * (2 if ADVANCES[name](held) == 617 else 1)

    script, count = Script(), itertools.count
    held = {"count": count(), "pair": (count(), 0), "list": [count().__next__], "generator": (i for i in count())}
    with refused("advances an iterator.*lambda held"):
        script.save(step=step, epochs=250)
    assert type(held["count"]) is type(held["pair"][0]) is type(held["list"][0].__self__) is count


class Counting(nn.Linear):
    """It counts its calls in several ways. Each method makes a call, and returns the count."""

    def __init__(self) -> None:
        super().__init__(4, 1)
        self.items, self.window, self.numbers = [], deque(maxlen=900), [0]
        self.seen, self.history, self.groups = set(), {}, defaultdict(list)
        self.array, self.tensor = np.zeros(1), torch.zeros(())
        self.register_buffer("buffer", torch.zeros(()))

    def length(self) -> Any:
        self.items.append(None)
        return len(self.items)

    def new_list(self) -> Any:
        self.items = [*self.items, 1]
        return sum(self.items)

    def length_of_deque(self) -> Any:
        self.window.append(None)
        return len(self.window)

    def length_of_set(self) -> Any:
        self.seen.add(object())
        return len(self.seen)

    def length_of_dict(self) -> Any:
        self.history[object()] = None
        return len(self.history)

    def values_of_defaultdict(self) -> Any:
        self.groups[object()].append(1)
        return sum(map(len, self.groups.values()))

    def last_item(self) -> Any:
        self.numbers.append(self.numbers[-1] + 1)
        return self.numbers[-1]

    def default_argument(self, calls: list[int] = []) -> Any:  # noqa: B006 - it is the counter
        calls.append(1)
        return len(calls)

    def array_in_place(self) -> Any:
        self.array += 1
        return int(self.array[0])

    def tensor_in_place(self) -> Any:
        self.tensor += 1
        return self.tensor

    def new_tensor(self) -> Any:
        self.tensor = self.tensor + 1
        return self.tensor

    def buffer_in_place(self) -> Any:
        self.buffer += 1
        return self.buffer


@pytest.mark.parametrize("name", [name for name in vars(Counting) if name[0] != "_"])
def test_a_container_or_a_tensor_as_a_counter(name: str) -> None:
    def step(batch: Batch) -> Tensor:
        return script.loss(batch) * (1 + (count() == 617))

    script = Script(module := Counting())
    count = getattr(module, name)
    with refused("depend on a counter|and the loss depends on it|changes.*buffer"):
        script.save(step=step, epochs=250)


@pytest.mark.filterwarnings("ignore:the metrics and assertions")
def test_containers_and_tensors_that_only_log() -> None:
    def mean() -> float:
        return sum(sizes) / len(sizes)

    def step(batch: Batch) -> Tensor:
        loss = script.loss(batch)
        sizes.append(4.0)
        if len(sizes) > 100:
            del sizes[0]
        if len(sizes) % 10 == 0:
            print(mean(), np.mean(sizes), totals / totals.sum())
        totals[0] += 1
        running.add_(loss.detach())
        return loss + outputs[-1].square().mean()

    script, sizes, totals, running, outputs = Script(), list[float](), np.zeros(2), torch.zeros(()), list[Tensor]()
    script.module.register_forward_hook(lambda _module, _inputs, output: outputs.append(output))
    script.save(step=step, epochs=250)


def test_sets_and_dicts_that_only_log_or_cache() -> None:
    def step(batch: Batch) -> Tensor:
        seen.add(key := object())
        history[len(history)] = "step"
        if len(seen) % 10 == 0:
            print(len(history), list(history.values()))
        if key not in cache:
            cache[key] = 2.0
        return script.loss(batch) * cache[key]

    script, seen, history, cache = Script(), set[object](), dict[int, str](), dict[object, float]()
    script.save(step=step, epochs=250)


def test_an_iterator_may_decide_only_what_is_logged() -> None:
    def step(batch: Batch) -> Tensor:
        if next(steps) % 100 == 99:
            action()
        return script.loss(batch) * next(iter([1.0]))

    script, steps = Script(), itertools.count()
    action: Callable[[], object] = sys.stdout.flush
    script.save(step=step, epochs=250)
    shutil.rmtree("job")

    action = partial(script.module.bias.requires_grad_, False)
    with refused("changes during the training .an iterator.*% 100 == 99"):
        script.save(step=step, epochs=250)


def test_a_branch_that_needs_a_file_may_only_log() -> None:
    def penalizes(batch: Batch) -> Tensor:
        loss = script.loss(batch)
        if module.global_step % 7 == 4:
            loss = loss * len(os.listdir())
        return loss

    def hides(batch: Batch) -> Tensor:
        if module.global_step % 7 == 4:
            os.listdir()
        return script.loss(batch) * (2 if module.global_step % 14 == 4 else 1)

    def reload(step: int) -> None:
        if step % 21 != 4:
            return
        os.listdir()
        factors["loss"] = 2

    def delegates(batch: Batch) -> Tensor:
        if module.global_step % 21 == 4:
            reload(4)
        return script.loss(batch) * factors["loss"]

    def passes_the_step(batch: Batch) -> Tensor:
        reload(module.global_step)
        return script.loss(batch) * factors["loss"]

    def make_folder(number: int) -> None:
        notes["folder"] = f"samples/{number}"
        os.makedirs(notes["folder"])

    def logs(batch: Batch) -> Tensor:
        loss = script.loss(batch)
        if module.global_step % 7 == 4:
            entry = {"loss": loss.detach()}
            entry["step"] = module.global_step
            make_folder(module.global_step)
        return loss

    script, factors, notes = Script(module := LightningModule(4, 1)), {"loss": 1}, dict[str, str]()
    for step, line in ((penalizes, "% 7 == 4"), (hides, "% 14 == 4"), (delegates, "% 21 == 4"), (passes_the_step, "% 21 != 4")):
        with refused(f"seems to depend on a counter.*no access to files.*{line}"):
            script.save(step=step, epochs=250)
    with pytest.warns(UserWarning, match="could not check.*no access to files"):
        script.save(step=logs, epochs=250)


def test_a_helper_may_run_at_a_set_of_steps() -> None:
    def step(batch: Batch) -> Tensor:
        if module.global_step in {200, 300} or module.global_step in milestones:
            action()
        return script.loss(batch)

    script, milestones = Script(module := LightningModule(4, 1)), {617: "late"}
    action: Callable[[], object] = sys.stdout.flush
    script.save(step=step, epochs=250)
    shutil.rmtree("job")

    action = partial(module.bias.requires_grad_, False)
    with refused("changes during the training .global_step.*in step 201"):
        script.save(step=step, epochs=250)


def test_logging_needs_few_trials(monkeypatch: pytest.MonkeyPatch) -> None:
    def step(batch: Batch) -> Tensor:
        loss, number = script.loss(batch), module.global_step
        print(f"{number:5d}", json.dumps({"step": number}), math.sqrt(number), torch.tensor(number), isinstance(number, int))
        if number % 100 == 0:
            print("%d" % number)  # noqa: UP031
        return loss

    def isolated(*arguments: Any) -> Any:
        trials.append(arguments)
        return original(*arguments)

    trials, original = list[object](), _isolation.isolated
    monkeypatch.setattr(_isolation, "isolated", isolated)
    script = Script(module := LightningModule(4, 1))
    script.save(step=step, epochs=25_000)
    assert len(trials) <= 8
