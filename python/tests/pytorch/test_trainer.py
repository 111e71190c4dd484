"""fit(trainer) does what trainer.train does."""

import os
import re
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
import torch
from cluster import Cluster
from test_calls import asleep
from torch.nn import functional as F

import lockstep.torch
from lockstep.torch._versions import OLDEST_TRANSFORMERS, minor

transformers, tokenizers = pytest.importorskip("transformers"), pytest.importorskip("tokenizers")

TEXTS = [" ".join(f"w{(i * j + i) % 13}" for j in range(3 + i % 5)) for i in range(24)]
ARGUMENTS = {
    "per_device_train_batch_size": 4,
    "gradient_accumulation_steps": 2,  # an epoch has three steps
    "num_train_epochs": 3,
    "train_sampling_strategy": "sequential",
    "learning_rate": 0.003,
    "adam_epsilon": 1e-4,  # Adam would follow the rounding errors of gradients that are 0
    "warmup_steps": 2,
    "weight_decay": 0.1,
    "max_grad_norm": 0.05,
    "eval_strategy": "epoch",
    "save_strategy": "epoch",
    "logging_strategy": "epoch",
    "use_cpu": True,
    "bf16": False,
    "disable_tqdm": True,
    "report_to": "none",
}


@pytest.fixture(autouse=True)
def without_telemetry(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("huggingface_hub.constants.HF_HUB_DISABLE_TELEMETRY", True)
    monkeypatch.setattr("huggingface_hub.constants.HF_HUB_OFFLINE", True)


def tokenizer() -> Any:
    words = ["<pad>", "<end>", *(f"w{i}" for i in range(13))]
    plain = tokenizers.Tokenizer(tokenizers.models.WordLevel({word: i for i, word in enumerate(words)}, "<pad>"))
    plain.pre_tokenizer = tokenizers.pre_tokenizers.Whitespace()
    return transformers.PreTrainedTokenizerFast(tokenizer_object=plain, pad_token="<pad>", eos_token="<end>")


def classifier(folder: str = "ours", kind: Any = transformers.Trainer, **more: Any) -> Any:
    torch.manual_seed(0)
    sizes = {"vocab_size": 15, "dim": 8, "hidden_dim": 16, "n_layers": 1, "n_heads": 2, "max_position_embeddings": 16}
    config = transformers.DistilBertConfig(**sizes, dropout=0.0, attention_dropout=0.0, seq_classif_dropout=0.0, initializer_range=0.3)
    model, encode = transformers.DistilBertForSequenceClassification(config), tokenizer()
    records = [{**encode(text), "label": i % 2} for i, text in enumerate(TEXTS)]
    args = transformers.TrainingArguments(folder, **ARGUMENTS | more)
    return kind(model, args, train_dataset=records, eval_dataset=records[:8], processing_class=encode)


def language_model(folder: str = "ours", **more: Any) -> Any:
    trl, peft, datasets = map(pytest.importorskip, ("trl", "peft", "datasets"))
    torch.manual_seed(0)
    sizes = {"vocab_size": 15, "hidden_size": 8, "intermediate_size": 16, "num_hidden_layers": 1, "num_attention_heads": 2}
    model = transformers.LlamaForCausalLM(transformers.LlamaConfig(**sizes, initializer_range=0.3))
    texts = datasets.Dataset.from_dict({"text": TEXTS})
    args, lora = trl.SFTConfig(folder, **ARGUMENTS | more), peft.LoraConfig(r=2, task_type="CAUSAL_LM")
    return trl.SFTTrainer(model, args, train_dataset=texts, eval_dataset=texts, processing_class=tokenizer(), peft_config=lora)


def logged(trainer: Any, name: str) -> dict[int, float]:
    return {entry["step"]: entry[name] for entry in trainer.state.log_history if name in entry}


def assert_same(ours: Any, theirs: Any) -> None:
    torch.testing.assert_close(ours.model.state_dict(), theirs.model.state_dict(), atol=2e-5, rtol=0)
    assert (ours.state.global_step, ours.state.epoch) == (theirs.state.global_step, theirs.state.epoch)
    assert logged(ours, "eval_loss") == pytest.approx(logged(theirs, "eval_loss"), rel=1e-4)
    assert logged(ours, "loss") == pytest.approx(logged(theirs, "loss"), rel=1e-4)


@pytest.mark.parametrize("create", [classifier, language_model])
def test_each_continues_the_checkpoints_of_the_other(create: Callable[..., Any]) -> None:
    theirs = create("theirs")
    theirs.train()

    ours = create()
    lockstep.torch.fit(ours, workers=1)
    assert_same(ours, theirs)
    assert logged(ours, "learning_rate") == logged(theirs, "learning_rate")
    assert sorted(os.listdir("ours")) == sorted(os.listdir("theirs"))

    resumed = create("back")
    resumed.train("ours/checkpoint-3")
    assert_same(resumed, theirs)

    resumed = create("forth")
    lockstep.torch.fit(resumed, resume_from_checkpoint="theirs/checkpoint-6", workers=1)
    assert_same(resumed, theirs)


def impatient(folder: str = "ours") -> Any:
    """Its first epoch counts as the best, so it stops after the third."""
    trainer = classifier(folder, load_best_model_at_end=True, greater_is_better=True, save_total_limit=1, num_train_epochs=5)
    trainer.add_callback(transformers.EarlyStoppingCallback(2))
    return trainer


def interrupt(epoch: lockstep.torch.Epoch) -> None:
    if epoch.number == 2:
        raise KeyboardInterrupt


def test_an_interrupted_call_keeps_its_evaluations() -> None:
    theirs = impatient("theirs")
    theirs.train()
    with pytest.raises(KeyboardInterrupt):
        lockstep.torch.fit(impatient(), on_epoch=interrupt, workers=1, checkpoint_dir="checkpoints")

    ours, epochs = impatient(), list[lockstep.torch.Epoch]()
    with pytest.warns(UserWarning, match="out= has the weights of the last step"):
        lockstep.torch.fit(ours, on_epoch=epochs.append, workers=1, checkpoint_dir="checkpoints", out="last.safetensors")
    assert [epoch.number for epoch in epochs] == [2, 3]
    assert_same(ours, theirs)
    assert os.listdir("ours") == ["checkpoint-3"]


def test_with_nothing_to_evaluate_or_save_the_job_does_not_wait(tmp_path: Path) -> None:
    ours, theirs = (classifier(folder, eval_strategy="no", save_strategy="steps") for folder in ("ours", "theirs"))
    theirs.train()
    with asleep(tmp_path) as client:
        lockstep.torch.fit(ours, cluster=client)

    assert_same(ours, theirs)
    assert logged(ours, "learning_rate") == logged(theirs, "learning_rate")
    torch.testing.assert_close(type(ours.model).from_pretrained("ours/checkpoint-9").state_dict(), ours.model.state_dict())


@pytest.mark.parametrize("is_off", [True, False])
def test_disable_tqdm(is_off: bool, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("lockstep._progress._LINE_EVERY", 0)
    lockstep.torch.fit(classifier(num_train_epochs=1, disable_tqdm=is_off), workers=1)
    assert ("training:" not in capsys.readouterr().err) == is_off


@pytest.mark.parametrize("new_head", [True, False])
def test_a_head_from_before_the_seed_is_named(new_head: bool, recwarn: pytest.WarningsRecorder, capsys: pytest.CaptureFixture[str]) -> None:
    first = classifier()
    (first.model.base_model if new_head else first.model).save_pretrained("base")
    torch.seed()
    trainer = transformers.Trainer(type(first.model).from_pretrained("base"), first.args, first.data_collator, first.train_dataset, first.eval_dataset)

    with pytest.raises(KeyboardInterrupt):
        lockstep.torch.fit(trainer, on_epoch=interrupt, workers=1)
    assert any(re.search("classifier.weight.*set_seed", str(w.message)) for w in recwarn) == new_head
    assert "set_seed" in capsys.readouterr().err


@pytest.mark.parametrize("adapter", [False, True])
def test_a_seeded_script_gets_no_warning(adapter: bool, recwarn: pytest.WarningsRecorder, capsys: pytest.CaptureFixture[str]) -> None:
    first = classifier()
    first.model.base_model.save_pretrained("base")
    transformers.set_seed(7)
    model = type(first.model).from_pretrained("base")
    if adapter:  # which copies the head
        peft = pytest.importorskip("peft")
        model = peft.get_peft_model(model, peft.LoraConfig(r=2, target_modules=["q_lin"], task_type="SEQ_CLS"))
    trainer = transformers.Trainer(model, first.args, first.data_collator, first.train_dataset, first.eval_dataset)

    with pytest.raises(KeyboardInterrupt):
        lockstep.torch.fit(trainer, on_epoch=interrupt, workers=1)
    assert "set_seed" not in " ".join([capsys.readouterr().err, *(str(w.message) for w in recwarn)])


def test_the_result_waits_until_the_trainer_has_evaluated(plain_cluster: Cluster) -> None:
    broken = classifier(num_train_epochs=1)
    broken.compute_metrics = lambda _: 1 / 0
    with plain_cluster.client() as client:
        with pytest.raises(ZeroDivisionError):
            lockstep.torch.fit(broken, cluster=client)

        jobs = len(client.jobs())
        for new in (0, 1):
            lockstep.torch.fit(classifier(num_train_epochs=1), cluster=client)
            assert len(client.jobs()) == jobs + new


def test_the_checkpoints_of_another_training_are_neither_used_nor_deleted() -> None:
    with pytest.raises(KeyboardInterrupt):
        lockstep.torch.fit(impatient(), on_epoch=interrupt, workers=1, checkpoint_dir="checkpoints")
    lockstep.torch.fit(classifier(learning_rate=0.1), workers=1)

    ours = impatient()
    with pytest.warns(UserWarning, match="evaluation results from before step 6"):
        lockstep.torch.fit(ours, workers=1, checkpoint_dir="checkpoints")
    assert 3 not in logged(ours, "eval_loss") and Path("ours/checkpoint-3").exists()


class Weighted(transformers.Trainer):
    def compute_loss(self, model: Any, inputs: Any, return_outputs: bool = False, **_: Any) -> Any:
        labels = inputs.pop("labels")
        outputs = model(**inputs)
        loss = F.cross_entropy(outputs.logits, labels, torch.tensor([1.0, 3.0]))
        assert loss.isfinite(), self.state.global_step
        return (loss, outputs) if return_outputs else loss


def test_own_loss_and_early_stopping() -> None:
    def create(folder: str) -> Any:
        trainer = classifier(folder, Weighted, load_best_model_at_end=True, greater_is_better=True, gradient_accumulation_steps=1)
        trainer.add_callback(transformers.EarlyStoppingCallback())
        return trainer

    theirs = create("theirs")
    theirs.train()
    ours = create("ours")
    lockstep.torch.fit(ours, workers=1)
    assert_same(ours, theirs)
    assert ours.state.epoch == 2 and Path(ours.state.best_model_checkpoint).name == "checkpoint-6"


@pytest.mark.parametrize("more", [{"label_smoothing_factor": 0.1}, {"num_train_epochs": 1.5, "optim": "sgd", "max_grad_norm": 0}], ids=str)
def test_arguments(more: dict[str, Any]) -> None:
    theirs = classifier("theirs", **more)
    theirs.train()
    ours = classifier(**more)
    lockstep.torch.fit(ours, workers=1)
    assert_same(ours, theirs)


def with_loss(loss: Callable[..., torch.Tensor], folder: str = "ours", **more: Any) -> Any:
    """loss gets logits, labels, their count and the Trainer's state. Plain SGD shows the scale of its gradient."""

    class Own(transformers.Trainer):
        def compute_loss(self, model: Any, inputs: Any, num_items_in_batch: Any = None) -> Any:
            labels = inputs.pop("labels")
            return loss(model(**inputs).logits, labels, num_items_in_batch, self.state)

    return classifier(folder, Own, optim="sgd", max_grad_norm=0, eval_strategy="no", num_train_epochs=1, warmup_steps=0, **more)


LOSSES = {
    "sum": lambda x, y, *_: F.cross_entropy(x, y, reduction="sum"),
    "needs the count": lambda x, y, count, _: F.cross_entropy(x, y, torch.tensor([1.0, 3.0]), reduction="sum") / count,
    "partly counted": lambda x, y, count, _: F.cross_entropy(x, y, reduction="sum") / count + x.square().mean(),
}


@pytest.mark.parametrize("name", LOSSES)
def test_accumulation_keeps_the_scale_of_a_loss(name: str) -> None:
    theirs = with_loss(LOSSES[name], "theirs")
    theirs.train()
    ours = with_loss(LOSSES[name])
    lockstep.torch.fit(ours, workers=1)
    torch.testing.assert_close(ours.model.state_dict(), theirs.model.state_dict(), atol=2e-5, rtol=0)

    records = 8 if name == "sum" else 1  # a job reports a sum per record
    assert records * logged(ours, "loss")[3] == pytest.approx(logged(theirs, "loss")[3], rel=1e-4)


WEIGHTS = torch.tensor([1.0, 9.0])
MEANS = {
    "mean": lambda x, y, *_: F.cross_entropy(x, y),
    "class weights": lambda x, y, *_: F.cross_entropy(x, y, WEIGHTS),
    "two means": lambda x, y, *_: (F.cross_entropy(x, y, WEIGHTS) + F.cross_entropy(-x, y, WEIGHTS.flip(0))) / 2 - 0.1 * x.square().mean(),
    "sum": LOSSES["sum"],
}


@pytest.mark.filterwarnings("error:.*accumul")
@pytest.mark.parametrize("averages", [False, True])
@pytest.mark.parametrize(
    ("name", "size", "batches", "is_fed"),
    [("class weights", 3, 2, True), ("two means", 5, 3, True), ("mean", 5, 3, True), ("mean", 3, 2, False), ("mean", 3, 3, "unless averages"), ("sum", 5, 3, "if averages")],
)
def test_accumulation_averages_each_batch_on_its_own(name: str, size: int, batches: int, is_fed: object, averages: bool) -> None:
    """With 24 records, batches of 5 end with a short one, and updates of 3 batches with one of 2 batches."""

    def create(folder: str) -> Any:
        trainer = with_loss(MEANS[name], folder, per_device_train_batch_size=size, gradient_accumulation_steps=batches, learning_rate=0.1)
        trainer.model_accepts_loss_kwargs = not averages
        return trainer

    (theirs := create("theirs")).train()
    lockstep.torch.fit(ours := create("ours"), workers=1, runs="runs")
    torch.testing.assert_close(ours.model.state_dict(), theirs.model.state_dict(), atol=2e-5, rtol=0)
    if name != "sum" or averages:  # a job without weights reports a sum per record
        assert logged(ours, "loss") == pytest.approx(logged(theirs, "loss"), rel=1e-4)

    is_fed = {"unless averages": not averages, "if averages": averages}.get(str(is_fed), is_fed)
    assert ("\nfeed:" in next(Path("runs").glob("*/job.yaml")).read_text()) == is_fed


def test_adjust_keeps_the_weights_of_an_accumulation() -> None:
    def create(folder: str) -> Any:
        trainer = with_loss(MEANS["class weights"], folder, per_device_train_batch_size=3, learning_rate=0.1)
        trainer.train_dataset = [{"input_ids": x["input_ids"][:3], "label": x["label"]} for x in trainer.train_dataset]
        trainer.data_collator = transformers.default_data_collator
        return trainer

    (theirs := create("theirs")).train()
    lockstep.torch.fit(ours := create("ours"), workers=1, overrides={"scale": {"machines": 1, "adjust": ["global_batch"]}})
    torch.testing.assert_close(ours.model.state_dict(), theirs.model.state_dict(), atol=2e-5, rtol=0)


CHANGES = {
    "optimizer": lambda trainer: setattr(trainer, "optimizer", torch.optim.SGD(trainer.model.parameters())),
    "lr_scheduler": lambda trainer: setattr(trainer, "lr_scheduler", transformers.get_constant_schedule(trainer.optimizer)),
}


@pytest.mark.parametrize("name", CHANGES)
def test_a_callback_may_replace_the_optimizer_or_the_scheduler(name: str) -> None:
    class Replacing(transformers.TrainerCallback):
        def __init__(self, trainer: Any) -> None:
            self.trainer = trainer

        def on_epoch_end(self, *_: Any, **__: Any) -> None:
            CHANGES[name](self.trainer)

    def create(folder: str) -> Any:
        trainer = classifier(folder, eval_strategy="no", save_strategy="no")
        trainer.add_callback(Replacing(trainer))
        return trainer

    (theirs := create("theirs")).train()
    lockstep.torch.fit(ours := create("ours"), workers=1)
    assert_same(ours, theirs)


def test_a_callback_that_changes_the_accumulation_ends_the_training() -> None:
    class Changing(transformers.TrainerCallback):
        def on_epoch_end(self, *_: Any, **__: Any) -> None:
            trainer.args.gradient_accumulation_steps = 3

    trainer = classifier(eval_strategy="no", save_strategy="no")
    trainer.add_callback(Changing())
    start = trainer.model.classifier.weight.clone()
    with pytest.raises(lockstep.InvalidJob, match="changed the Trainer's gradient_accumulation_steps after step 3"):
        lockstep.torch.fit(trainer, workers=1)
    assert not trainer.model.classifier.weight.equal(start)


def test_accumulation_follows_a_shuffling_loader_that_drops_its_last_batch() -> None:
    more = {"per_device_train_batch_size": 7, "dataloader_drop_last": True, "train_sampling_strategy": "random"}
    (theirs := classifier("theirs", Weighted, **more)).train()
    lockstep.torch.fit(ours := classifier("ours", Weighted, **more), workers=1)
    assert_same(ours, theirs)


def test_one_epoch_of_a_model_whose_count_includes_the_first_labels() -> None:
    def create(folder: str) -> Any:
        torch.manual_seed(0)
        config = transformers.GPT2Config(vocab_size=15, n_embd=8, n_layer=1, n_head=2, attn_pdrop=0.0, embd_pdrop=0.0, resid_pdrop=0.0)
        model, encode = transformers.GPT2LMHeadModel(config), tokenizer()
        more = {"optim": "sgd", "max_grad_norm": 0, "num_train_epochs": 1, "eval_strategy": "no"}
        collate = transformers.DataCollatorForLanguageModeling(encode, mlm=False)
        return transformers.Trainer(model, transformers.TrainingArguments(folder, **ARGUMENTS | more), collate, list(map(encode, TEXTS)))

    theirs = create("theirs")
    theirs.train()
    ours = create("ours")
    lockstep.torch.fit(ours, workers=1)
    assert_same(ours, theirs)
    assert logged(ours, "learning_rate") == logged(theirs, "learning_rate")


class OwnLoader(transformers.Trainer):
    def get_train_dataloader(self) -> Any:
        return torch.utils.data.DataLoader(self.train_dataset, 1, collate_fn=self.data_collator)


def test_a_lane_is_no_larger_than_a_batch_of_the_loader() -> None:
    theirs = classifier("theirs", OwnLoader, gradient_accumulation_steps=12)
    theirs.train()
    ours = classifier("ours", OwnLoader, gradient_accumulation_steps=12)
    lockstep.torch.fit(ours, workers=1, runs="runs")
    assert_same(ours, theirs)
    assert "\nlanes: 12\n" in next(Path("runs").glob("*/job.yaml")).read_text()


@pytest.mark.parametrize("more", [{"packing": True, "max_length": 14}, {"padding_free": True, "max_length": None}], ids=str)
def test_joined_texts_and_a_short_update(more: dict[str, Any]) -> None:
    more = more | {"per_device_train_batch_size": 3, "gradient_accumulation_steps": 3, "pad_to_multiple_of": 32}
    theirs = language_model("theirs", **more)
    theirs.train()
    ours = language_model(**more)
    lockstep.torch.fit(ours, workers=1)
    torch.testing.assert_close(ours.model.state_dict(), theirs.model.state_dict(), atol=2e-5, rtol=0)


class Stream(torch.utils.data.IterableDataset):
    def __init__(self, records: list[Any]) -> None:
        self.records = records

    def __iter__(self) -> Any:
        return iter(self.records)


def test_stream() -> None:
    def create(folder: str) -> Any:
        trainer = classifier(folder, max_steps=5)
        trainer.train_dataset = Stream(trainer.train_dataset)
        return trainer

    theirs = create("theirs")
    want = theirs.train()
    ours = create("ours")
    got: Any = lockstep.torch.fit(ours, workers=1)
    assert_same(ours, theirs)
    assert (got.global_step, got.training_loss) == pytest.approx(want[:2], rel=1e-4)
    assert got.metrics.keys() >= want.metrics.keys()


def test_random_sampler_and_a_short_update() -> None:
    trainer = classifier(train_sampling_strategy="group_by_length", per_device_train_batch_size=5)
    lockstep.torch.fit(trainer, workers=1)
    assert list(logged(trainer, "eval_loss")) == [3, 6, 9]
    assert {state["step"].item() for state in trainer.optimizer.state.values()} == {9}


class Watcher(transformers.TrainerCallback):
    def on_pre_optimizer_step(self, *_: Any, **__: Any) -> None:
        raise AssertionError("called")


def test_names_what_it_does_not_honor() -> None:
    trainer = language_model(eval_strategy="steps", eval_steps=4, bf16=True, train_sampling_strategy="random")
    trainer.add_callback(Watcher())
    with pytest.warns(UserWarning) as caught:
        lockstep.torch.fit(trainer, workers=1, runs="runs")
    assert re.search("^loss: .?cross_entropy", next(Path("runs").glob("*/job.yaml")).read_text(), re.MULTILINE)  # the fused one

    said = "\n".join(str(warning.message) for warning in caught)
    for part in ("checkpointing has no effect", "Watcher.on_pre_optimizer_step", "entropy", "mixed has no effect"):
        assert part in said
    assert list(logged(trainer, "eval_loss")) == [4, 8, 9]


class Adversarial(transformers.Trainer):
    def training_step(self, *args: Any) -> Any:
        return super().training_step(*args) + super().training_step(*args)


def with_two_views() -> Any:
    trainer = classifier()
    collate = trainer.data_collator
    trainer.data_collator = lambda records: collate(records * 2)
    return trainer


def with_batch_norm() -> Any:
    trainer = classifier()
    trainer.model.dropout = torch.nn.BatchNorm1d(8)
    return trainer


@pytest.mark.parametrize(
    ("create", "message"),
    [
        (lambda: classifier(kind=Adversarial), "overrides training_step"),
        (lambda: classifier(optim="adafactor"), "Adafactor is not supported"),
        (lambda: language_model(loss_type="dft"), "loss_type"),
        (lambda: with_loss(lambda x, *_: -(x @ x.T).log_softmax(1).diagonal().mean()), "in-batch negatives"),
        (lambda: with_loss(lambda x, y, _, state: F.cross_entropy(x, y) * (1 + state.global_step)), "(?s)changes during the training.*global_step"),
        (lambda: with_loss(lambda x, y, _, state: F.cross_entropy(x, y) * (2 if state.global_step == 4 else 1), gradient_accumulation_steps=1), "differently in step 5"),
        (lambda: language_model(neftune_noise_alpha=5), "neftune_noise_alpha"),
        (with_batch_norm, "batch normalization is not supported with gradient accumulation.*gradient_accumulation_steps=1"),
        (lambda: with_loss(LOSSES["partly counted"], per_device_train_batch_size=5), "how that is split into batches"),
        (with_two_views, "one row for each record"),
    ],
)
def test_refusals(create: Callable[[], Any], message: str) -> None:
    with pytest.raises(lockstep.InvalidJob, match=message):
        lockstep.torch.fit(create())


def test_a_refusal_leaves_no_noise_in_the_model() -> None:
    trainer = classifier(optim="adafactor", neftune_noise_alpha=5, data_seed=1)
    with pytest.warns(UserWarning, match="data_seed"), pytest.raises(lockstep.InvalidJob):
        lockstep.torch.fit(trainer)

    embed, ids = trainer.model.train().get_input_embeddings(), torch.tensor([[2, 3]])
    assert embed(ids).equal(embed(ids))


def test_a_trainer_has_its_own_recipe() -> None:
    with pytest.raises(TypeError, match="set them in the Trainer"):
        lockstep.torch.fit(classifier(), epochs=2)


def test_only_supported_releases_train() -> None:
    """CI runs this with the newest release of transformers, with the oldest supported one, and with the one before that."""
    trainer = classifier(num_train_epochs=1)
    if minor(transformers.__version__) >= OLDEST_TRANSFORMERS:
        assert lockstep.torch.fit(trainer, workers=1).global_step == 3
        return

    with pytest.raises(lockstep.InvalidJob, match=f"transformers {transformers.__version__}; run pip install 'transformers>=5.19"):
        lockstep.torch.fit(trainer, workers=1)
    assert trainer.state.global_step == 0
