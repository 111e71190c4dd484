"""Writes a module, its data and its optimizer as a job, and checks that job against PyTorch."""

import re
import warnings
import zlib
from collections.abc import Callable, Iterator, Mapping
from contextlib import AbstractContextManager, contextmanager, suppress
from dataclasses import replace
from functools import cached_property, partial
from pathlib import Path
from typing import Any

import torch
from torch import nn
from torch.export import ExportedProgram

from lockstep._errors import Error, InvalidJob
from lockstep._scratch import scratch
from lockstep._spec import portable_json
from lockstep._warnings import warn
from lockstep.torch import _weights
from lockstep.torch._accumulation import NeedsFeeding
from lockstep.torch._capture import _inspection
from lockstep.torch._capture._batch import Sizes
from lockstep.torch._capture._export import DependsOnTensor, FunctionStep, Step, capture, has_one_size, origin, sample_for
from lockstep.torch._capture._modes import in_modes, modes_of, switch_parts, with_frozen_statistics
from lockstep.torch._compare import _heap, _overrides, _step
from lockstep.torch._compare._carried import explaining_state
from lockstep.torch._compare._constancy import Trials, explain_branch
from lockstep.torch._compare._reference import reference, restored
from lockstep.torch._compare._sample import Sampler
from lockstep.torch._feed._arrays import IGNORED, Arrays, files_checksum
from lockstep.torch._feed._feedback import noticing_feedback
from lockstep.torch._feed._feeder import Feeder
from lockstep.torch._feed._feeding import Feeding
from lockstep.torch._feed._fitting import Fitting, Misfit
from lockstep.torch._feed._lengths import Lengths
from lockstep.torch._feed._reading import FirstBatches, Splits
from lockstep.torch._feed._seeds import job_seed, snapshot
from lockstep.torch._info import Info
from lockstep.torch._lower._model import lower
from lockstep.torch._lower._network import Network
from lockstep.torch._lower._operators import name_of
from lockstep.torch._recipe._optimizer import Optimizer, check_optimizer
from lockstep.torch._recipe._plan import Plan
from lockstep.torch._recipe._schedule import Schedule, check_without_length, plain_optimizer
from lockstep.torch._recipe._state import State
from lockstep.torch._remedies import drop_last
from lockstep.torch._training import Training
from lockstep.torch._weights import Weight

JOB_FILE = "job.yaml"
PLACEMENT = ("workers", "checkpoint", "priority")  # fields that do not change the model

_START_FILE = "start.safetensors"
_LANES = 8  # the default of a job
_MASKING = {"rand", "rand_like", "uniform", "bernoulli", "randint", "randint_like"}  # operators that may draw a mask


class Job:
    """Reads the data into a folder. write adds JOB_FILE and the weights. The module stays as it is."""

    def __init__(self, folder: Path, training: Training, feeding: Feeding | None = None, data: Splits | None = None) -> None:
        self._folder, self._training, optimizer = folder, training, plain_optimizer(training.optimizer)
        self.step = (
            FunctionStep(training.module, training.step, lambda tensors: self._data.layout.rebuild(tensors), optimizer)
            if training.loss is None
            else Step(training.module, training.loss, optimizer)
        )
        self._tensors = _weights.named_tensors(self.step.module, self.step.loss)
        _inspection.check_tensors(self._tensors)
        check_optimizer(optimizer, self._tensors)
        self.info = Info(self.name(), training)
        if feeding and feeding.cluster is None and self.info.has_old_job(self._tensors.values()):
            feeding = None  # its epochs were written ahead
        if feeding:
            feeding = replace(feeding, continues_draws=partial(self.info.continues_draws, self._tensors.values(), feeding.cluster))
        with noticing_feedback(training.module, optimizer) as unnoticed:
            self._data: Splits = data or Splits(folder, training, feeding, partial(_check_early, training, unnoticed))
        self._lengths = Lengths(self._data.train) if self._data.batched or training.loss is None else None
        self._set_recipe(training)

    def _set_recipe(self, training: Training) -> None:
        self._training, per_epoch = training, self._data.steps_per_epoch()
        self.schedule = Schedule(
            training.optimizer,
            training.scheduler,
            training.scheduler_step,
            steps=training.total_steps(per_epoch),
            steps_per_epoch=per_epoch + self._data.partial,  # a partial epoch does not end
            overrides=training.changed(),
            peaks=training.peak_rates,
        )
        scheduled = any(key.partition(".")[0] == "schedule" for key in training.changed())
        changed = bool(training.modes or training.own_schedulers)
        self._optimizer = Optimizer(self.schedule, self._tensors, scheduled, training.clip_norm, training.clip_value, changed=changed)
        self.state = State(self.schedule.optimizer, self._tensors, self._folder, training.changed())

    @property
    def data(self) -> Splits:
        return self._data

    def write(self, *, local: bool = False) -> None:
        """local means that the job may continue a checkpoint on this machine."""
        self._singly_if_needed(partial(self._write_compared, local))

    def _singly_if_needed(self, convert: Callable[[], None]) -> None:
        """A step for batches of one record often works only for those, as with batch[0][0]. The job then applies it to each record."""
        try:
            return convert()
        except InvalidJob:
            if self._data.sizes() != [1]:
                raise
        self.step.singly = True
        return convert()

    def _write_compared(self, local: bool) -> None:
        training, data = self._training, self._data
        with self._calling_step():
            program = self._capture()
            self.seed = self._choose_seed()
            self._fused = not (local and self.info.continues_old_job(self.seed))
            if data.preview:
                self.info.mention_draws(self.seed)
            network = self._written = self._compared_network(program)
            self._only_sizes = data.sizes() if has_one_size(program) else network.batch_sizes
            self._compare_last_batch(network)
            if network.mixes_records:
                data.permute()
            self._write_job()
            if settings := _overrides.numerical(self._folder / JOB_FILE, training):
                with self._sample_job(network, self._sample, data.batch_size) as job:
                    _overrides.compare(job, settings, self.step, self._sample, self._tensors, self._trained)
        _heap.release()
        if network.shared_norms:
            name = network.shared_norms[0].rpartition(".")[0]
            warn(
                f"{name} is called several times in one forward pass. Unlike PyTorch, the job keeps separate running statistics "
                "for each call, and uses them when it evaluates"
            )

    def check(self) -> None:
        """Raise what write would raise of the step and its operators, without the comparison. The step's variables stay as they are."""
        self._singly_if_needed(self._check)

    def _check(self) -> None:
        start = self.step.snapshot()
        try:
            with self._calling_step():
                program = self._capture()
                self._fused = True
                self._network(program, {})
                Trials(self.step, self._sample, self._tensors).check(self.schedule)
        finally:
            for variable in start.changes():
                variable.undo()

    @contextmanager
    def _calling_step(self) -> Iterator[None]:
        """Surround the capture and the checks of the step. The modes of the module and PyTorch's generator are restored afterwards."""

        def batches() -> Iterator[list[torch.Tensor]]:
            full = self._data.sizes()[0]
            return (self._data.train.sample(size) for size in (min(2, full), full))

        with (
            self.step.plainly(),
            in_modes(modes_of(self._training.module)),
            torch.random.fork_rng(devices=[]),
            explaining_state(self.step, batches, self._tensors),
        ):
            yield

    def rewrite(self, training: Training) -> bool:
        """Write a further job with the same layers, and report whether that is possible: its recipe must train the same tensors."""
        trained = [self._optimizer.trains(x) for x in self._tensors.values()]
        check_optimizer(plain_optimizer(training.optimizer), self._tensors)
        self._set_recipe(training)
        if not self._fused or trained != [self._optimizer.trains(x) for x in self._tensors.values()]:
            return False

        self.seed = self._choose_seed()
        self._write_job()
        return True

    def _choose_seed(self) -> int:
        given = self._training.seed
        return job_seed(self._tensors[name] for name in self._trained) if given is None else given

    def _write_job(self) -> None:
        training, data = self._training, self._data
        length = {name: n for name, n in (("epochs", training.epochs), ("steps", training.steps)) if n}
        obstacle = None if self._fused else "an earlier release began this training"
        if obstacle:
            self.state.start_empty(obstacle)

        precision = training.choose_precision(self.step.autocasts, self.info.precisions, obstacle)
        self._write(self._folder, data.arrays, self._written, {"seed": self.seed} | length | precision | _batch(data.batch_size) | data.order, random=True)

    @cached_property
    def is_random(self) -> bool:
        """Whether the seed or the loader's generators may decide the result."""
        has_noise = self._written.fields(random=True) != self._written.fields(random=False)
        return has_noise or self._data.order not in ({"shuffle": "none"}, {"shuffle": "none", "drop_last": True})

    def adjusts(self) -> bool:
        """Report whether a plan may change the script's recipe."""
        return self._training.adjusts()

    def follow_plan(self, plan: Plan) -> bool:
        """Take what the field scale has chosen for the written job, and report whether that differs from the script."""
        if (plan.global_batch, plan.steps) == (self._data.batch_size, self.schedule.steps):
            return False

        self._optimizer.follow_plan(plan)
        if self._data.preview:
            self._data.preview.follow_plan(plan.global_batch, plan.steps)
        return True

    def difference(self) -> str | None:
        """Compare what the user's code now computes for the sample with the job, as Trace.difference does, after write."""
        with self.step.plainly(), in_modes(self.modes):
            return self._trials.difference()

    def check_counters(self, done: int) -> None:
        """Raise InvalidJob if the loss now depends on a counter in the steps that follow some steps of the job."""
        if not self.schedule.plan:  # a plan counts other steps than the script
            with self.step.plainly(), in_modes(self.modes):
                self._trials.check_counters(self.schedule, done)

    def checksum(self, *, with_data: bool = True) -> int:
        """Tell the written job from one with other data, start weights or settings. The seed stands for the weights."""
        settings = {key: value for key, value in self._training.changed().items() if key.partition(".")[0] not in PLACEMENT}
        plan = [self._training.flags.get(name) or None for name in ("machines", "adjust", "network", "network_latency")]
        data = sorted(self._folder.glob("*/*.npy")) if with_data else []
        return files_checksum([self._folder / JOB_FILE, *data], zlib.crc32(repr((settings, plan)).encode()))

    def feeder(self, *, supervised: bool, may_resize: Callable[[], bool] = bool) -> Feeder | None:
        """Return what gives the job its batches, after write; None if the folder has them all.

        may_resize reports whether a callback has changed the loader, so that smaller records need another job, and no padding.
        """
        training, preview = self._training, self._data.preview
        if not preview:
            return None

        job = (self._folder / JOB_FILE).read_bytes().replace(b".0e", b"e")  # as release 0.8 spelled it, whose bookmarks stay valid
        preview.stream.bookmarks.open(job, preview.total_steps())
        fitting = Fitting(self._data, self._only_sizes, partial(self._recheck, may_resize))

        def arrays(step: list[list[Any]]) -> dict[str, Any]:
            own = fitting.arrays(step)
            lengths = self._lengths.arrays(own, self._written.lengths) if self._lengths else {}
            return own | lengths | self._written.derived(own)

        uses_epochs = any([supervised, training.setting("epochs"), "validation" in training.splits, training.scheduler_step == "epoch"])
        return Feeder(preview, arrays, supervised=supervised, by_passes=uses_epochs and not training.steps_per_epoch)

    def _recheck(self, may_resize: Callable[[], bool]) -> None:
        """Refuse a step that reads a field which has proved not to be constant, or padding which has proved to be needed."""
        buffers = {name: x for name, x in self._tensors.items() if not isinstance(x, nn.Parameter)}
        with self.step.plainly(), in_modes(self.modes), restored(buffers), torch.random.fork_rng(devices=[]):
            self._trials.trace()
            try:
                for level in self._levels:
                    _step.check_padding(self.step, self._data, self._sampler, len(self._sample[0]), self._tensors, level)
            except _step.ReadsPadding:
                if may_resize():
                    raise Misfit(
                        "data: a batch has records of a smaller shape than the first batches, and padding them would change "
                        "the result"
                    ) from None
                raise

    def _capture(self) -> ExportedProgram:
        """Also choose the sample and the modes, and find the trained tensors."""
        given, was_training = self._training.modes, self.step.module.training
        if given is not None:
            for m in self.step.module.modules():
                m.training = given.get(m, True)
        elif not was_training:
            warn(
                "the module is in eval mode, but fit trains it in training mode, as if you had called module.train(). To keep a "
                "submodule in eval mode, call module.train() and then that submodule's eval() before fit"
            )
            self.step.module.train()
        _inspection.check_modules(self.step)
        sizes = self._data.sizes()
        self._sampler = Sampler(self._data, self._tensors, sizes[0])
        with restored(self._tensors):
            self._sample = sample_for(self.step, self._sampler.records, self._sampler.count, sizes)
            self._find_trained()
            modes = modes_of(self.step)
            if was_training and given is None:
                switch_parts(self.step.module, {id(self._tensors[name]) for name in self._trained})
            self.modes = modes_of(self.step)
            if self.modes != modes:  # training may have further branches
                self._find_trained()
        try:
            records = 1 if self.step.singly else max(2, sizes[0])
            with with_frozen_statistics(self.step):
                program = capture(self.step, self._sampler.in_job(self._sample), records, fixed=len(sizes) == 1)
        except DependsOnTensor as error:
            explain_branch(self.step, self._sample, self._tensors, error.line)
            raise
        if has_one_size(program):
            self._sample = self._sampler.records(sizes[0])
        return program

    def name(self) -> str:
        return job_name(self.step.module)

    def _find_trained(self) -> None:
        reached = set(reference(self.step, self._sample, self._tensors).tensors)  # optimizers skip the others
        self._trained = [name for name, x in self._tensors.items() if name in reached and x.numel() and self._optimizer.trains(x)]

    def _compared_network(self, program: ExportedProgram) -> Network:
        """Return a network that agrees with PyTorch: if possible, one that skips the padding."""
        masks = any(name_of(node.target) in _MASKING for node in program.graph.nodes if node.op == "call_function")
        # An empty random mask would hide from the comparison what the loss reads of the padding.
        lengths = self._lengths.names if self._lengths and not masks else {}
        network = self._network(program, lengths)
        if network.batch_sizes and len(self._sample[0]) == self._sampler.count < self._sampler.full_count:
            self._sample = self._sampler.records(self._sampler.full_count)
            network = self._network(program, lengths)

        self._trials = Trials(self.step, self._sample, self._tensors)
        self._trials.check(self.schedule)
        if network.batch_sizes:
            self._check_batches(network.batch_sizes)

        self._levels = (0.5, 0.001, 0.999) if masks else (0.5,)
        check_padding = partial(_step.check_padding, self.step, self._data, self._sampler, len(self._sample[0]), self._tensors)
        implied = network.lengths and self._sampler.shows_padding()  # by the comparison, if that succeeds
        if not implied:
            for level in self._levels:
                check_padding(level)

        if network.lengths:
            with suppress(Error):  # zeros in place of the padding can also make the loss NaN
                if self._difference(network, self._sample) is None:
                    _report(None, program)
                    return network
            if implied:
                check_padding(0.5)
            network = self._network(program, {})
        _report(self._difference(network, self._sample), program)
        return network

    def _check_batches(self, sizes: list[int]) -> None:
        """Refuse data whose batches do not suit a loss that was lowered for some sizes."""
        for name in ("validation", "test"):
            if isinstance(self._training.changed().get(f"data.{name}"), float):
                raise InvalidJob(
                    f"overrides: data.{name} holds out a fraction of the data, which changes the size of the last batch, but "
                    f"your loss depends on the batch size. Split the data yourself, and pass {name}= to fit"
                )
        if not self._data.shuffled:
            with _step.revealed(self._tensors):
                _inspection.check_order(self.step, self._sample, self._tensors)
        for name, split in list(self._data.arrays.items())[1:]:
            if self._data.sizes(name)[0] not in sizes:
                raise InvalidJob(
                    f"{name}: has {split.records} records, but the loss needs batches of {sizes[0]} records; provide at least "
                    f"that many {name} records"
                )

    def _network(self, program: ExportedProgram, lengths: Mapping[int, str]) -> Network:
        held = [size for split in list(self._data.arrays)[1:] for size in self._data.sizes(split)]
        sizes = Sizes(train=self._data.sizes(), other=[len(self._sample[0]), *held])
        weights = {
            id(x): Weight(name, x, name in self._trained)
            for name, x in self._tensors.items()
            if (isinstance(x, nn.Parameter) or name.endswith(("running_mean", "running_var"))) and x.numel()
        }
        while True:
            lowered = lower(program, self.step, weights, self._data.train, sizes, lengths, fused=self._fused)
            if not (network := Network(lowered)).inputs:
                raise InvalidJob("the output of the module does not depend on its inputs")
            if not (irregular := network.irregular()):
                break
            for weight in weights.values():
                weight.whole, weight.calls = weight.whole or weight in irregular, 0

        # The weights of an accumulation cost the job its fused loss, so it gets them only if they make a difference.
        if accumulation := self._training.accumulation:
            accumulation.check(normalizes_batch=network.normalizes_batch, mixes_records=bool(self.step.accumulation) and network.mixes_records)
            ignores_labels = any(IGNORED in values for values in self._data.train.integers.values())
            if not self.step.accumulation and accumulation.needs_weights(is_mean=network.is_mean, ignores_labels=ignores_labels):
                if not self._data.is_fed:
                    raise NeedsFeeding(f"the loss has changed to one that a running training cannot accumulate; {accumulation.remedy}")
                self.step.accumulation = accumulation
                return self._network(program, lengths)

        self._data.check_finite(network.arrays)
        if self._training.check_network:
            self._training.check_network(network)
        return network

    def _compare_last_batch(self, network: Network) -> None:
        """Warn if a loss that was lowered by size treats a very short batch in another way than PyTorch, as after a branch."""
        size = self._data.sizes()[-1]
        if size in network.batch_sizes and size < len(self._sample[0]):
            with suppress(ValueError, Error):  # PyTorch's batch norm or loss may need more records
                want = reference(self.step, records := self._sampler.records(size), self._tensors).tensors
                trained = all(name in want for name in self._trained)
                if not trained or (any(want[name].any() for name in self._trained) and self._difference(network, records)):
                    warn(
                        "the job computes different gradients than PyTorch for the last batch of each epoch, whose size is "
                        f"only {size}; to skip that batch, {drop_last()}"
                    )

    def _difference(self, network: Network, records: list[torch.Tensor]) -> str | None:
        with self._sample_job(network, records, len(records[0])) as job:
            rewrite = partial(_weights.write, job.with_name(_START_FILE), network.parts)
            return _step.compare(job, rewrite, self.step, records, self._tensors, self._trained)

    @contextmanager
    def _sample_job(self, network: Network, records: list[torch.Tensor], batch: int) -> Iterator[Path]:
        """Yield a job on some records, without randomness. Meanwhile the module has its weights."""
        with scratch() as folder, _step.revealed(self._tensors):
            sample = Arrays(Path(folder, "train"), list(self._data.train.files), "")
            sample.append(self._sampler.in_job(records))
            sample.finish(sample.shapes)
            self._write(Path(folder), {"train": sample}, network, {"epochs": 1} | _batch(batch), random=False)
            yield Path(folder, JOB_FILE)

    def _write(self, folder: Path, splits: Mapping[str, Arrays], network: Network, job: dict[str, Any], *, random: bool) -> None:
        """Complete a job, and write it as JSON, which is YAML, with a line for each field and each layer."""
        for split in splits.values():
            network.write_target(split.folder)
            if self._lengths:
                self._lengths.write(split, network.lengths)
        fields = network.fields(random=random)
        data = {"format": "arrays"} | {split: split for split in splits} | fields.pop("data")
        job = {"name": self.name()} | job | {"data": data, "start": {"weights": _START_FILE}}
        state = self.state.parts(network.parameters) if folder == self._folder else {}
        if state:
            job["start"]["optimizer"] = True
        if folder == self._folder:
            job["start"] |= self._training.start
        _weights.write(folder / job["start"]["weights"], network.parts | state)
        with (folder / JOB_FILE).open("w", encoding="utf-8") as file:
            for key, value in (job | self._optimizer.fields(network.parameters) | fields).items():
                lines = [f"\n  - {portable_json(x)}" for x in value] if key in ("model", "groups") else [f" {portable_json(value)}"]
                file.write(f"{key}:{''.join(lines)}\n")


def _check_early(training: Training, unnoticed: Callable[[], AbstractContextManager[None]], data: FirstBatches) -> None:
    """Refuse what the first batches can show, so that a long read is not wasted.

    Whether this runs depends on the speed of the loader. It must therefore leave no trace that could change the job.
    """
    restore = snapshot()
    with unnoticed(), warnings.catch_warnings():
        warnings.simplefilter("ignore")  # the real job gives the warnings, with the right numbers
        if training.scheduler is not None and not data.knows_epoch:
            # The rates cannot be recorded without the length of the training, so a constant one takes their place.
            check_without_length(training.scheduler, training.optimizer, training.scheduler_step, data.whole_epoch())
            training = replace(training, scheduler=lambda _: 1.0, scheduler_step=None)
        Job(data.train.folder.parent, replace(training), data=data).check()
    restore()


def job_name(module: nn.Module) -> str:
    return re.sub(r"[^a-z0-9]+", "-", type(module).__name__.lower()).strip("-")[:40] or "module"


def _batch(size: int) -> dict[str, int]:
    return {"global_batch": size} | ({"lanes": size} if size < _LANES else {})


def _report(difference: str | None, program: ExportedProgram) -> None:
    """Refuse a job that differs from PyTorch, and warn of backward passes that the graph has lost."""
    custom = next((origin(node) for node in program.graph.nodes if origin(node).custom), None)
    lost = (
        "workers cannot run the backward method of an autograd.Function, and differentiate its forward method "
        f"instead{custom and custom.line}"
    )
    if difference:
        cause = lost if custom else (
            "unless the module mixes records or reads the size of the batch, this is a bug in lockstep, so please report it"
        )
        raise InvalidJob(f"the job would not train as PyTorch does: for a sample of the records, {difference}; {cause}")
    if custom:
        warn(
            "the job's gradients agree with PyTorch's for a sample of the records, but may differ for other records, because "
            f"{lost}"
        )
