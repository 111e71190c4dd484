"""Composes small training scripts from habits, for test_differential.py.

A script is real source, because fit reads the source of steps and hooks. Each framework has a template with slots, and a habit
adds lines to some of them. The script trains with the function in its global variable fit, or by itself if that is None.
"""

import random
import re
from dataclasses import dataclass, field

_HEAD = """\
import itertools, json, math, os, random, types
import torch
from torch import nn
from torch.nn import functional as F
from torch.optim import lr_scheduler
from torch.utils.data import ConcatDataset, DataLoader, Dataset, TensorDataset

class Noisy(Dataset):
    def __init__(self, x, y, noise=2):
        self.x, self.y, self.noise = x, y, noise

    def __len__(self):
        return len(self.x)

    def __getitem__(self, i):
        return self.x[i] + (self.noise and random.uniform(-self.noise, self.noise)), self.y[i]

class Curriculum(TensorDataset):
    reads = 0

    def __getitem__(self, i):
        self.reads += 1
        x, y = super().__getitem__(i)
        return x * (2 if self.reads > 100 else 1), y

random.seed($seed)
torch.manual_seed($seed)
records, batch_size, epochs, accumulation, clip = 48, 8, 3, 1, None
knobs = types.SimpleNamespace(penalty=0.0, calls=0)
class_weights, smoothing, options, callbacks = None, 0.0, {}, []
net = nn.Sequential(nn.Linear(6, 8), nn.Tanh(), nn.Linear(8, 3))
<settings>
X = torch.randn(records, 6)
Y = X[:, :3].argmax(1)
data = TensorDataset(X, Y)
<data>
groups = [{"params": list(net.parameters())}]
<groups>
optimizer = scheduler = interval = None
<optimizer>
optimizer = optimizer or torch.optim.SGD(groups, 0.2)
<scheduler>
"""

_PLAIN = """
def step(batch):
    knobs.calls += $counts
    scores = net(batch[0])
    loss = F.cross_entropy(scores, batch[1], class_weights, label_smoothing=smoothing)
    <loss>
    return loss

def after_epoch(epoch):
    global optimizer
    <epoch>

loader = DataLoader(data, batch_size)
if fit:
    fit(net, loader, step=step, optimizer=optimizer, scheduler=scheduler, scheduler_step=interval, clip_norm=clip, epochs=epochs,
        on_epoch=lambda epoch: after_epoch(epoch.number))
for epoch in range(1, 0 if fit else epochs + 1):
    for batch in loader:
        net.zero_grad()
        step(batch).backward()
        if clip:
            nn.utils.clip_grad_norm_([x for group in optimizer.param_groups for x in group["params"]], clip)
        optimizer.step()
        if interval == "batch":
            scheduler.step()
    if interval == "epoch":
        scheduler.step()
    after_epoch(epoch)
"""

_LIGHTNING = """
import lightning.pytorch as L, torchmetrics

class Module(L.LightningModule):
    def __init__(self):
        super().__init__()
        self.net = net
        <init>

    def training_step(self, batch, batch_idx):
        scores = self.net(batch[0])
        loss = F.cross_entropy(scores, batch[1], class_weights, label_smoothing=smoothing)
        <loss>
        return loss

    def validation_step(self, batch, batch_idx):
        self.log("val_loss", F.cross_entropy(self.net(batch[0]), batch[1]))

    def on_train_epoch_end(self):
        epoch, optimizer = self.current_epoch + 1, self.trainer.optimizers[0]
        <epoch>

    def configure_optimizers(self):
        config = {"scheduler": scheduler, "interval": "step" if interval == "batch" else "epoch", "monitor": "val_loss"}
        return [optimizer], [config] if scheduler else []

<callbacks>
trainer = L.Trainer(max_epochs=epochs, accumulate_grad_batches=accumulation, gradient_clip_val=clip, callbacks=callbacks, **options,
                    accelerator="cpu", logger=False, enable_checkpointing=False, enable_progress_bar=False, enable_model_summary=False)
(fit or L.Trainer.fit)(trainer, Module(), DataLoader(data, batch_size), DataLoader(TensorDataset(X[:16], Y[:16]), 16))
"""

_TRAINER = """
import transformers

class Model(nn.Module):
    def __init__(self):
        super().__init__()
        self.net = net

    def forward(self, x, y):
        return self.net(x)

class Trainer(transformers.Trainer):
    def compute_loss(self, model, inputs, return_outputs=False, num_items_in_batch=None):
        scores = model(**inputs)
        loss = F.cross_entropy(scores, inputs["y"], class_weights, label_smoothing=smoothing)
        <loss>
        return loss

class Hooks(transformers.TrainerCallback):
    def on_epoch_end(self, args, state, control, optimizer, **_):
        epoch = round(state.epoch)
        <epoch>

def collate(records):
    return dict(zip("xy", map(torch.stack, zip(*records))))

<callbacks>
args = transformers.TrainingArguments(
    "fit" if fit else "own", num_train_epochs=epochs, per_device_train_batch_size=batch_size, gradient_accumulation_steps=accumulation,
    max_grad_norm=clip or 0, lr_scheduler_type="constant", train_sampling_strategy="sequential", remove_unused_columns=False,
    save_strategy="no", use_cpu=True, disable_tqdm=True, report_to="none", **options)
trainer = Trainer(Model(), args, collate, data, callbacks=[Hooks(), *callbacks], optimizers=(optimizer, scheduler))
(fit or Trainer.train)(trainer)
"""

TEMPLATES = {"plain": _PLAIN, "lightning": _LIGHTNING, "trainer": _TRAINER}
_STEP = {"plain": "knobs.calls", "lightning": "self.global_step", "trainer": "self.state.global_step"}


@dataclass
class Habit:
    """A script has at most one habit of each topic. Unless is_supported, fit may refuse the script."""

    topics: str
    slots: dict[str, str]
    frameworks: tuple[str, ...] = tuple(TEMPLATES)
    is_supported: bool = True


def habit(topics: str, *frameworks: str, **slots: str) -> Habit:
    return Habit(topics, slots, frameworks or tuple(TEMPLATES))


def unsupported(topics: str, *frameworks: str, **slots: str) -> Habit:
    return Habit(topics, slots, frameworks or tuple(TEMPLATES), is_supported=False)


def _callback(event: str, *lines: str) -> str:
    body = "".join(f"\n        {line}" for line in lines)
    return f"class Own(transformers.TrainerCallback):\n    def {event}(self, args, state, control, **more):{body}\ncallbacks.append(Own())"


_PENALTY = "loss = loss + 0.5 * scores.square().mean()"
_ACCURACY = {"init": 'self.accuracy = torchmetrics.Accuracy("multiclass", num_classes=3)', "loss": "self.accuracy.update(scores, batch[1])"}
_LOG_ACCURACY = 'self.log("train_acc", self.accuracy.compute())\nself.accuracy.reset()'

HABITS = {
    # The data.
    "short last batch": habit("length", settings="records = 44"),
    "random transform": habit("data", data="data = Noisy(X, Y)"),
    "random transform in the second part": habit(
        "data length", settings="records, batch_size = 192, 32", data="data = ConcatDataset([TensorDataset(X[:160], Y[:160]), Noisy(X[160:], Y[160:])])"
    ),
    "counter in the dataset": habit("data", data="data = Curriculum(X, Y)"),
    "hook turns on noise": habit("data", data="data = Noisy(X, Y, 0)", epoch="data.noise = 2"),
    "limited batches": habit("limit data", "lightning", settings='options["limit_train_batches"] = 5'),
    "max_steps": habit("limit", "lightning", "trainer", settings='options["max_steps"] = 7'),
    # The network and the loss. The topic mean stands for a loss that must be one mean, because batches are accumulated.
    "class weights": habit("weights", settings="class_weights = torch.tensor([1.0, 2.0, 9.0])"),
    "label smoothing": habit("smoothing", settings="smoothing = 0.2"),
    "constant penalty": habit("mean", loss=_PENALTY),
    "batch norm": habit("mean layers", settings="net.insert(2, nn.BatchNorm1d(8))"),
    "frozen layer": habit("layers", settings="net[0].requires_grad_(False)"),
    "loss by the epoch": habit("epoch", "lightning", loss="loss = loss / (1 + self.current_epoch)"),
    # The recipe.
    "accumulation": habit("mean accumulation", "lightning", "trainer", settings="accumulation = 2"),
    "uneven accumulation": habit("mean accumulation", "lightning", "trainer", settings="accumulation = 4"),
    "clipping": habit("clip", settings="clip = 0.2"),
    "momentum": habit("optimizer", optimizer="optimizer = torch.optim.SGD(groups, 0.1, momentum=0.9, nesterov=True)"),
    "AdamW": habit("optimizer", optimizer="optimizer = torch.optim.AdamW(groups, 0.02, eps=1e-3, weight_decay=0.1)"),
    "parameter groups": habit("groups", groups='groups = [{"params": list(net[:-1].parameters())}, {"params": list(net[-1].parameters()), "lr": 0.01}]'),
    "warm-up": habit("scheduler", scheduler='scheduler, interval = lr_scheduler.LambdaLR(optimizer, lambda i: min(1, (i + 1) / 5)), "batch"'),
    "cosine": habit("scheduler", scheduler='scheduler, interval = lr_scheduler.CosineAnnealingLR(optimizer, 20), "batch"'),
    "epoch scheduler": habit("scheduler", "plain", "lightning", scheduler='scheduler, interval = lr_scheduler.StepLR(optimizer, 1, 0.5), "epoch"'),
    "plateau": habit("scheduler", "lightning", scheduler="scheduler = lr_scheduler.ReduceLROnPlateau(optimizer, patience=0, threshold=0.9)"),
    # Hooks that change the training.
    "hook halves the rate": habit("rate", "plain", "lightning", epoch='for group in optimizer.param_groups:\n    group["lr"] /= 2'),
    "hook unfreezes": habit("layers", settings="net[0].requires_grad_(False)", epoch="net[0].requires_grad_(True)"),
    "hook adds a group": habit(
        "layers groups scheduler",
        "plain",
        "lightning",
        settings="net[0].requires_grad_(False)",
        groups='groups = [{"params": list(net[-1].parameters())}]',
        epoch='if epoch == 1:\n    optimizer.add_param_group({"params": list(net[0].requires_grad_(True).parameters()), "lr": 0.05})',
    ),
    "hook raises a penalty": habit("mean knob", loss="loss = loss + knobs.penalty * scores.square().mean()", epoch="knobs.penalty += 0.3"),
    "hook shrinks the weights": habit("shrink", epoch="if epoch == 1:\n    net[-1].weight.data.mul_(0.5)"),
    "hook replaces the optimizer": habit(
        "scheduler", "plain", epoch="if epoch == 1:\n    optimizer = torch.optim.SGD(net.parameters(), 0.05, momentum=0.5)"
    ),
    "hook assigns optimizers": habit(
        "switch", "lightning", epoch="if epoch == 1:\n    self.trainer.optimizers = [torch.optim.SGD(net.parameters(), 0.05, momentum=0.5)]"
    ),
    "hook sets the clipping": habit("hook-clip", "lightning", epoch="self.trainer.gradient_clip_val = 0.1 / epoch"),
    "hook sets max_grad_norm": habit("hook-clip", "trainer", epoch="args.max_grad_norm = 0.1 / epoch"),
    "hook sets the accumulation": habit("mean accumulation", "lightning", epoch="self.trainer.accumulate_grad_batches = 2 * epoch"),
    "accumulation scheduler": habit(
        "mean accumulation", "lightning", callbacks="callbacks.append(L.callbacks.GradientAccumulationScheduler({0: 3, 2: 1}))"
    ),
    "hook adds an epoch": habit("end", "lightning", epoch="if epoch == epochs:\n    self.trainer.fit_loop.max_epochs += 1"),
    "hook removes an epoch": habit("end", "lightning", epoch="self.trainer.fit_loop.max_epochs = 2"),
    "early stopping": habit("end", "lightning", callbacks='callbacks.append(L.callbacks.EarlyStopping("val_loss", min_delta=9, patience=1))'),
    "validation within epochs": habit("validation end", "lightning", settings='options["val_check_interval"] = 4'),
    "callback stops at a step": habit("callback", "trainer", callbacks=_callback("on_step_end", "control.should_training_stop |= state.global_step == 4")),
    "callback stops by the log": habit(
        "callback", "trainer", settings='options["logging_steps"] = 2', callbacks=_callback("on_log", "control.should_training_stop |= state.global_step == 4")
    ),
    # Code that only logs.
    "prints now and then": habit("print", loss='if $step % 5 == 0:\n    print(f"step {$step}: {loss.item():.3f}")'),
    "prints every step": habit("print", loss='print(json.dumps({"step": $step, "root": math.sqrt($step)}))'),
    "prints a history": habit(
        "print", settings="history = []", loss="history.append(loss.item())\nif len(history) % 4 == 0:\n    print(sum(history) / len(history))"
    ),
    "reports at some steps": habit(
        "print", settings="def report(scores):\n    print(scores.shape)", loss="if $step in {2, 5}:\n    report(scores)"
    ),
    "logs the first batch": habit("log", "lightning", loss='if batch_idx == 0:\n    self.log("spread", scores.std())'),
    "logs the rate": habit("log", "lightning", loss='self.log_dict({"lr": optimizer.param_groups[0]["lr"], "at": torch.tensor(self.global_step)})'),
    "logs an accuracy": habit("metric", "lightning", **_ACCURACY, epoch=_LOG_ACCURACY),
    "callback prints": habit("callback", "trainer", callbacks=_callback("on_step_begin", "print(state.global_step)")),
    # What a job cannot do.
    "periodic penalty": unsupported("", loss=f"if ($step + 1) % 4 == 0:\n    {_PENALTY}"),
    "late phase": unsupported("", loss=f"if 3 < $step < 6:\n    {_PENALTY}"),
    "ramp": unsupported("", loss="loss = loss * min(1, ($step + 1) / 3)"),
    "table of factors": unsupported("", loss="loss = loss * [1, 1, 1, 3, 1, 1, 1][$step % 7]"),
    "list as a counter": unsupported("", settings="seen = []", loss=f"seen.append(1)\nif len(seen) == 6:\n    {_PENALTY}"),
    "tensor as a counter": unsupported("", settings="knobs.count = torch.zeros(())", loss="knobs.count += 1\nloss = loss * (1 + (knobs.count == 6))"),
    "iterator in a container": unsupported(
        "", settings="ramps = [iter([1] * 99), itertools.count()]", loss="[number] = itertools.islice(ramps[1], 1)\nloss = loss * (1 + (number == 2))"
    ),
    "helper that needs a file": unsupported(
        "", settings="knobs.factor = 1\ndef reload():\n    os.listdir()\n    knobs.factor = 2", loss="if $step == 4:\n    reload()\nloss = loss * knobs.factor"
    ),
    "penalty by a logged metric": unsupported("", "lightning", loss=f'if self.trainer.callback_metrics.get("val_loss", 9) < 2:\n    {_PENALTY}'),
    "skipped batch": unsupported("", "lightning", loss="if batch_idx == 3:\n    return None"),
    "penalty for the last batch": unsupported("", "lightning", loss=f"if self.trainer.is_last_batch:\n    {_PENALTY}"),
    "periodic penalty in later epochs": unsupported("", "lightning", loss=f"if self.current_epoch and batch_idx % 4 == 3:\n    {_PENALTY}"),
    "step stops the trainer": unsupported("", "lightning", loss="if self.global_step == 3:\n    self.trainer.should_stop = True"),
    "monitored accuracy": unsupported(
        "metric end", "lightning", **_ACCURACY, epoch=_LOG_ACCURACY, callbacks='callbacks.append(L.callbacks.EarlyStopping("train_acc", mode="max", patience=1))'
    ),
    "rate by the accuracy": unsupported(
        "metric", "lightning", **_ACCURACY, epoch='optimizer.param_groups[0]["lr"] = 1 - float(self.accuracy.compute())'
    ),
    "early return by the accuracy": unsupported(
        "metric", "lightning", **_ACCURACY, epoch='if self.accuracy.compute() < 0.6:\n    return\noptimizer.param_groups[0]["lr"] /= 2'
    ),
    "callback scales gradients": unsupported("callback", "trainer", callbacks=_callback("on_pre_optimizer_step", "net[-1].weight.grad.mul_(0.1)")),
    "callback sets the accumulation": unsupported("accumulation", "trainer", epoch="args.gradient_accumulation_steps = 3"),
}
_DRAWN = dict(HABITS)  # by compose, which would give other scripts for all seeds if there were more


def _dataset(init: str, *lines: str) -> str:
    """Return a dataset whose __getitem__ runs some lines, which set a factor for the record."""
    body = "".join(f"\n        {line}" for line in lines)
    return f"""\
class Own(Dataset):
    def __init__(self):
        {init}
    def __len__(self):
        return records
    def __getitem__(self, i):{body}
        return X[i] * factor, Y[i]
data = Own()"""


def _stream(init: str, factor: str, before: str = "pass", after: str = "pass", *, has_length: bool = True) -> str:
    return f"""\
class Own(torch.utils.data.IterableDataset):
    def __init__(self):
        {init}
    {"def __len__(self): return records" if has_length else ""}
    def __iter__(self):
        {before}
        for i in range(records):
            yield X[i] * ({factor}), Y[i]
        {after}
data = Own()"""


_COUNTS = "self.reads += 1", "factor = 1 + (self.reads > 70)"
_IDLE_COUNT = "self.reads += 1", "factor = 1"
_TAPE = 'class Tape:\n    def seek(self, to): pass\n    def read(self): return 1\n'  # a file without tell
_GAIN_AT_STEP_2 = _callback("on_step_end", "data.gain = 1 + (state.global_step >= 2)")
_FURTHER_CALL = "if epoch == 1:\n    self.trainer.fit_loop.max_epochs += 1"  # Lightning's training then needs a further call of fit

# Datasets with a state of their own, and hooks that use it. Each habit has scripts of its own.
STATEFUL = {
    "list as the dataset's counter": habit("data", data=_dataset("self.seen = []", "self.seen.append(i)", "factor = 1 + (len(self.seen) > 100)")),
    "counter under two names": habit(
        "data", data="seen = []\n" + _dataset("self.log = seen", "self.log.append(i)", "factor = 1 + (len(seen) > 100)")
    ),
    "counter for one record": habit("data", data=_dataset("self.hits = 0", "self.hits = min(9, self.hits + (i == 2))", "factor = 1 + (self.hits > 2)")),
    "set of seen records": habit("data", data=_dataset("self.seen = set()", "factor = 1 + (i in self.seen)", "self.seen.add(i)")),
    "previous record": habit("data", data=_dataset("self.last = None", "factor = 3 if self.last is None else self.last", "self.last = X[i].sigmoid()")),
    "counter beside a log": habit("data end", "lightning", data=_dataset("self.reads, self.log = 0, []", "self.log.append(i)", *_COUNTS), epoch=_FURTHER_CALL),
    "hook resets the counter": habit("data", data=_dataset("self.reads = 0", *_COUNTS), epoch="if epoch == 2:\n    data.reads = 0"),
    "hook reads the counter": habit(
        "data rate", "plain", "lightning", data=_dataset("self.reads = 0", *_COUNTS), epoch='optimizer.param_groups[0]["lr"] = 5 / data.reads'
    ),
    "hook adds a key for one record": habit(
        "data", data=_dataset("self.factors = {}", "factor = self.factors.get(i, 1) + random.random()"), epoch="data.factors[2] = 5"
    ),
    "hook adds a key for a counting dataset": habit(
        "data", data=_dataset("self.reads, self.extra = 0, {}", *_COUNTS, 'factor += self.extra.get("gain", 0)'), epoch='data.extra["gain"] = epoch'
    ),
    "hook shortens a counting dataset": habit(
        "data length", "plain", data=_dataset("self.reads = 0", *_COUNTS), epoch="global records\nrecords -= 8"
    ),
    "counter with limited batches": habit(
        "data limit", "lightning", data=_dataset("self.reads = 0", *_COUNTS), settings='options["limit_train_batches"] = 5', epoch="data.reads -= 9"
    ),
    "hook calls set_epoch": habit(
        "data",
        data=_dataset("self.epoch = 0\n    def set_epoch(self, epoch): self.epoch = epoch", "factor = 1 + self.epoch"),
        epoch="data.set_epoch(epoch)",
    ),
    "hook resets a stream's counter": habit(
        "data limit", "plain", data=_stream("self.passes = 0", "1 + self.passes", after="self.passes += 1"), epoch="data.passes *= 2"
    ),
    "stream counts after its last record": habit("data limit mean", data=_stream("self.passes = 0", "1 + self.passes", after="self.passes += 1")),
    "callback changes the data within an epoch": unsupported(
        "data callback", "trainer", data=_dataset("self.gain = 1", "factor = self.gain + random.random()"), callbacks=_GAIN_AT_STEP_2
    ),
    "callback changes a counting dataset within an epoch": unsupported(
        "data callback", "trainer", data=_dataset("self.reads, self.gain = 0, 1", *_COUNTS, "factor *= self.gain"), callbacks=_GAIN_AT_STEP_2
    ),
    "stream counts its passes": habit(
        "data end limit mean", "plain", "lightning", data=_stream("self.passes = 0", "self.passes", "self.passes += 1", has_length=False)
    ),
    "hook changes what a stream ignores": habit(
        "data limit mean", "plain", "lightning", data=_stream('self.config = {"gain": 2}', 'self.config["gain"]'), epoch='data.config["best"] = epoch'
    ),
    "counter beside a file without tell": unsupported(
        "data end", "lightning", data=_TAPE + _dataset("self.reads, self.file = 0, Tape()", "self.file.read()", *_COUNTS), epoch=_FURTHER_CALL
    ),
    "hook adds a key for a stream": unsupported("data", "plain", data=_stream("self.extra = {}", 'self.extra.get("gain", 1)'), epoch='data.extra["gain"] = 2'),
    "hook sets a stream's private variable": unsupported("data", "plain", data=_stream("self._gain = 1", "self._gain"), epoch="data._gain = 2"),
    "hook sets what a stream reads by name": unsupported("data", "plain", data=_stream("pass", 'getattr(self, "gain", 1)'), epoch="data.gain = 2"),
    "hook sets what a stream's lambda reads": unsupported(
        "data", "plain", data="gain = lambda: knobs.penalty + 1\n" + _stream("self.gain = gain", "self.gain()"), epoch="knobs.penalty = 2"
    ),
    "hook steers by a counter that no record uses": habit(
        "data rate", "plain", "lightning", data=_dataset("self.reads = 0", *_IDLE_COUNT), epoch='optimizer.param_groups[0]["lr"] = 5 / data.reads'
    ),
    "hook branches on a counter that no record uses": habit(
        "data", data=_dataset("self.reads = 0", *_IDLE_COUNT), epoch="if data.reads == 2 * records:\n    net[0].weight.data.mul_(0.5)"
    ),
    "hook logs a counter": habit("data", data=_dataset("self.reads = 0", *_IDLE_COUNT), epoch="print(data.reads)"),
    "hook lengthens the data": unsupported(
        "data length", data=_dataset("pass", "i, factor = i % len(X), 1"), epoch="global records\nrecords += 8"
    ),
    "hook sets what set_epoch reads": unsupported(
        "data", "plain", data=_stream("self.gain = 1\n    def set_epoch(self, epoch): print(epoch, self.gain)", "self.gain"), epoch="data.gain = 2"
    ),
    "hook sets what set_epoch stores": unsupported(
        "data",
        "plain",
        "lightning",
        data=_stream("self.gain = 1.0\n    def set_epoch(self, epoch): self.gain = 1.0", "self.gain"),
        epoch="data.gain = 2.0",
    ),
    "hook changes one fixed record": habit("data", data=_dataset("self._bad = -1", "factor = 1 + 4 * (i == self._bad)"), epoch="data._bad = 2"),
    "hook changes one random record": habit(
        "data", data=_dataset("self.bad = -1", "factor = random.random() + 4 * (i == self.bad)"), epoch="data.bad = 2"
    ),
    "hook seeds the dataset's generator": habit(
        "data", data=_dataset("self.rng = random.Random(1)", "factor = 2 * self.rng.random()"), epoch="data.rng.seed(epoch)"
    ),
    "hook sets a shared number": habit(
        "data", data=_dataset('self.gain = __import__("multiprocessing").Value("d", 1)', "factor = self.gain.value"), epoch="data.gain.value += 1"
    ),
    "deque as the dataset's counter": habit(
        "data", data="import collections\n" + _dataset("self.seen = collections.deque(maxlen=120)", "self.seen.append(i)", "factor = 1 + (len(self.seen) > 100)")
    ),
    "deque of transforms that take turns": habit(
        "data",
        data="import collections\n" + _dataset("self.turns = collections.deque([abs] * 4 + [math.exp])", "self.turns.rotate()", "factor = self.turns[0](1)"),
    ),
    "queue as the dataset's counter": unsupported(
        "data", data="import queue\n" + _dataset("self.seen = queue.Queue()", "self.seen.put(i)", "factor = 1 + (self.seen.qsize() > 100)")
    ),
    "stream holds an iterator": unsupported("data", data=_stream("self.turns = itertools.count()", "1 + (next(self.turns) > 70)")),
}
HABITS |= STATEFUL


@dataclass
class Script:
    framework: str
    seed: int
    habits: list[str] = field(default_factory=list)

    def __str__(self) -> str:
        return f"{self.seed} {self.framework}: {', '.join(self.habits)}"

    def is_supported(self) -> bool:
        return all(HABITS[name].is_supported for name in self.habits)

    def add(self, generator: random.Random) -> None:
        """Add a random supported habit that suits the framework and the other habits."""
        topics = {topic for name in self.habits for topic in HABITS[name].topics.split()}
        suitable = [name for name, x in _DRAWN.items() if self.framework in x.frameworks and topics.isdisjoint(x.topics.split())]
        self.habits.append(generator.choice([name for name in suitable if HABITS[name].is_supported]))

    def source(self) -> str:
        def fill(slot: re.Match[str]) -> str:
            lines = [line for name in self.habits for line in HABITS[name].slots.get(slot[2], "").splitlines()]
            return "".join(f"{slot[1]}{line}\n" for line in lines)

        text = re.sub(r"^( *)<(\w+)>\n", fill, _HEAD + TEMPLATES[self.framework], flags=re.MULTILINE)
        text = text.replace("knobs.calls += $counts", "knobs.calls += 1" if "$step" in text else "")
        return text.replace("$step", _STEP[self.framework]).replace("$seed", str(self.seed))


def compose(seed: int) -> Script:
    """Return a script with two to five habits. Every sixth script has one that a job cannot follow, and those take turns."""
    generator = random.Random(seed)
    script = Script(generator.choice(["plain", "trainer", "lightning", "lightning"]), seed)
    if seed % 6 == 5:
        names = [name for name, x in _DRAWN.items() if not x.is_supported]
        name = names[seed // 6 % len(names)]
        script = Script(generator.choice(HABITS[name].frameworks), seed, [name])

    for _ in range(generator.randint(2, 5) - len(script.habits)):
        script.add(generator)
    return script


def stateful_scripts() -> list[Script]:
    """Return a script for each habit of STATEFUL in each of its frameworks. If the habit is supported, it gets a random second one."""
    scripts = [Script(framework, 300 + i, [name]) for i, (name, x) in enumerate(STATEFUL.items()) for framework in x.frameworks]
    for script in filter(Script.is_supported, scripts):
        script.add(random.Random(str(script)))
    return scripts
