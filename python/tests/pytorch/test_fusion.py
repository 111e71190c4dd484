"""Language models become fused layers however they are written. What only resembles such a layer stays composed."""

import json
from functools import partial
from pathlib import Path
from typing import Any

import pytest
import torch
from cluster import run
from decoders import WORDS, Decoder, angles, halves, layers, saved, texts
from test_loaders import follows_the_loop
from torch import Tensor, nn
from torch.nn import functional as F

import lockstep.torch
from lockstep.torch import _job
from lockstep.torch._compare import _sample

ATTENTION = "dot_product_attention"


def assert_fused(job: Path, **attention: Any) -> None:
    """No layer but the last, which the loss computes, may see the padding."""
    assert '\nloss: {"cross_entropy"' in job.read_text()
    assert len(layers(job, "unpack")) == 1
    assert "unpack" in job.read_text().partition("\nloss:")[0].splitlines()[-2]
    assert not [kind for kind in ("reduce", "permute", "expand", "tanh", "sigmoid", "erf") if layers(job, kind)]
    assert (attention | {"causal": True}).items() <= layers(job, ATTENTION)[0].items()


def interleaved(x: Tensor) -> Tensor:
    a, b = x.unflatten(-1, [-1, 2]).unbind(-1)
    cos, sin = angles(x).cos(), angles(x).sin()
    return torch.stack([a * cos - b * sin, a * sin + b * cos], -1).flatten(-2)


def written_out(q: Tensor, k: Tensor, v: Tensor, visible: Tensor) -> Tensor:
    scores = (q @ k.transpose(-2, -1) / 4).masked_fill(visible == 0, -torch.inf)
    return F.dropout(scores.softmax(-1), 0.25) @ v


# The parts of a Decoder, and the fields that its attention must get.
SPELLINGS: dict[str, tuple[dict[str, Any], dict[str, Any]]] = {
    "interleaved": (
        {
            "rotate": interleaved,
            "norm": lambda x, w: x / ((x * x).mean(-1, keepdim=True) + 1e-5).sqrt() * (1 + w),
            "activation": lambda x: x * x.sigmoid(),
            "loss": lambda z, y: F.cross_entropy(z.mT, F.pad(y, [0, 1], value=-100)[:, 1:], label_smoothing=0.1),
        },
        {},
    ),
    "backwards": (
        {
            "rotate": partial(halves, change=torch.neg),
            "norm": lambda x, w: x * (x.square().mean(-1, keepdim=True) + 1e-5) ** -0.5 * w,
            "activation": lambda x: x * 0.5 * (1 + (x / 2**0.5).erf()),
            "loss": lambda z, y: F.cross_entropy(z[:, 2:-1].mT, y.masked_fill(y < 9, 0)[:, 3:], ignore_index=0),
        },
        {},
    ),
    "written out": ({"attend": written_out}, {"scale": 0.25, "dropout": 0.25}),
    "partial": (
        {"rotate": lambda x: torch.cat([halves(x[..., :4]), x[..., 4:]], -1), "visible": lambda ones: ones.tril().triu(-2)},
        {"rope_width": 4, "window": 3},
    ),
}


@pytest.mark.filterwarnings("ignore:in eval mode")
@pytest.mark.parametrize("name", SPELLINGS)
def test_spellings(name: str) -> None:
    parts, fields = SPELLINGS[name]
    assert_fused(saved(Decoder(**parts)), kv_heads=2, rope_theta=500, mask=False, **fields)


def test_fused_job_follows_pytorch() -> None:
    follows_the_loop(Decoder(), texts(), lambda module, batch: module(**batch))
    assert_fused(Path("job/job.yaml"), kv_heads=2, rope_theta=500)


@pytest.mark.parametrize("fused", [True, False])
def test_onnx_export_computes_the_logits(monkeypatch: pytest.MonkeyPatch, fused: bool) -> None:
    reference = pytest.importorskip("onnx.reference")
    monkeypatch.setattr(_job.Info, "continues_old_job", lambda *_: not fused)
    module, batch = Decoder(), next(iter(texts()))
    lockstep.torch.fit(module, texts(), optimizer=torch.optim.SGD(module.parameters(), 0.1), epochs=1, workers=1, out="model.safetensors")
    assert (b"rms_norm" in Path("model.safetensors").read_bytes()) == fused

    run("export", "model.safetensors", "--onnx", "model.onnx")
    graph = reference.ReferenceEvaluator("model.onnx")
    inputs = batch | {"length": batch["attention_mask"].sum(1, keepdim=True)}
    (output,) = graph.run(None, {name: inputs[name].numpy() for name in graph.input_names})

    module.parts.loss = lambda logits, _: logits
    got, real = torch.from_numpy(output).view(4, -1, WORDS), batch["attention_mask"][:, 1:].bool()
    torch.testing.assert_close(got[:, : real.shape[1]][real], module(**batch)[:, :-1][real], rtol=1e-4, atol=1e-4)


def test_first_features_are_not_the_first_position() -> None:
    module = nn.Sequential(nn.Linear(3, 8), nn.LayerNorm(8))
    data, optimizer = [torch.arange(48.0).view(4, 4, 3).sin()], torch.optim.SGD(module.parameters())
    module.register_forward_hook(lambda _, __, y: y[..., :2].tanh())
    job = lockstep.torch.save("job", module, data, step=lambda x: module(x).square().mean(), optimizer=optimizer, epochs=1)
    assert not layers(job, "sequence_pool")


def test_lookalikes_stay_composed() -> None:
    module = Decoder(
        norm=lambda x, w: x / (x.pow(2).mean(-1, keepdim=True).sqrt() + 1e-5) * w,
        rotate=partial(halves, change=lambda angle: angle.clamp(max=38.99)),  # differs only at the last position
        visible=lambda ones: ones.tril() & ~ones.tril(-38).triu(-38),
        activation=lambda x: x * (1.0001 * x).sigmoid(),
    )
    job = saved(module)
    (attention,) = layers(job, ATTENTION)
    assert attention["mask"]
    assert not {"rope_theta", "window"} & attention.keys()
    assert not layers(job, "rms_norm") + layers(job, "silu")


def test_alternating_heads_are_not_groups() -> None:
    job = saved(Decoder(repeat=lambda x: x.repeat(1, 2, 1, 1)))
    assert layers(job, ATTENTION)[0]["kv_heads"] == 4


@pytest.mark.filterwarnings("ignore:in eval mode")
def test_attention_weights_with_two_readers_are_drawn_once() -> None:
    def attend(q: Tensor, k: Tensor, v: Tensor, visible: Tensor) -> Tensor:
        weights = F.dropout((q @ k.mT).masked_fill(~visible, -torch.inf).softmax(-1))
        return weights @ v + weights @ k

    assert not layers(saved(Decoder(attend=attend)), ATTENTION)


def test_call_of_release_07_continues_with_its_layers(monkeypatch: pytest.MonkeyPatch) -> None:
    def fit(**options: Any) -> lockstep.Model:
        module = Decoder()
        return lockstep.torch.fit(module, texts(), optimizer=torch.optim.Adam(module.parameters()), epochs=4, workers=1, **options)

    def interrupt(epoch: lockstep.torch.Epoch) -> None:
        if epoch.number == 2:
            raise KeyboardInterrupt

    with monkeypatch.context() as patch, pytest.raises(KeyboardInterrupt):
        patch.setattr(_job.Info, "continues_old_job", lambda *_: True)
        fit(on_epoch=interrupt)

    (file,) = Path().rglob("training.json")
    record = json.loads(file.read_text())
    assert "rms_norm" not in record["job"]["spec"]
    del record["begun_by"], record["job"]["command"]
    file.write_text(json.dumps(record))

    assert_fused(saved(Decoder()))
    with pytest.warns(UserWarning, match="checkpoint of an earlier release"):
        assert "continuing the interrupted" in fit().notes


YARN = {"rope_type": "yarn", "rope_theta": 100.0, "factor": 4.0, "original_max_position_embeddings": 512}

# Further settings of a configuration, and the fields that its first attention must get.
FAMILIES: dict[str, tuple[dict[str, Any], dict[str, Any]]] = {
    "llama": ({"rope_parameters": YARN}, {"kv_heads": 2, "rope_theta": 100}),
    "qwen3": ({}, {"kv_heads": 2, "rope_theta": 10000}),
    "gemma3_text": ({"sliding_window": 6, "final_logit_softcapping": 0.5}, {"kv_heads": 2, "rope_theta": 10000, "window": 6}),
    "gpt2": ({}, {}),
}


@pytest.mark.filterwarnings("ignore:fan_in_fan_out")
@pytest.mark.parametrize("family", FAMILIES)
def test_published_families_with_lora(family: str) -> None:
    transformers, peft = pytest.importorskip("transformers"), pytest.importorskip("peft")
    settings, fields = FAMILIES[family]
    sizes = {"vocab_size": WORDS, "hidden_size": 128, "intermediate_size": 128, "num_hidden_layers": 1, "pad_token_id": 0}
    heads = {"num_attention_heads": 4, "num_key_value_heads": 2, "head_dim": 32}
    torch.manual_seed(0)
    base = transformers.AutoModelForCausalLM.from_config(transformers.AutoConfig.for_model(family, **sizes, **heads, **settings))
    frozen = sum(x.numel() for name, x in base.named_parameters() if x.dim() == 2 and ".0." in name)

    job = saved(peft.get_peft_model(base, peft.LoraConfig(r=4, lora_dropout=0.1)))
    assert_fused(job, **fields)
    assert json.loads(run("validate", "--json", "--gradients=mixed.safetensors", "--set=precision=mixed", job))["int8"] >= frozen


def test_one_long_text_leaves_the_others_short(monkeypatch: pytest.MonkeyPatch) -> None:
    transformers = pytest.importorskip("transformers")
    monkeypatch.setattr(_sample, "_MAX_WORK", 1)
    sizes = {"vocab_size": 4096, "hidden_size": 64, "intermediate_size": 8, "num_hidden_layers": 1, "num_attention_heads": 1}
    module = transformers.LlamaForCausalLM(transformers.LlamaConfig(**sizes, rope_theta=1e5))
    job = saved(module, texts((2048, 12, 9, 17, 8, 11, 5, 10)))
    assert_fused(job, rope_theta=1e5)
    assert job.with_name("start.safetensors").stat().st_size < 2048**2  # no mask for all pairs of positions


def test_classifier_pools_its_first_position() -> None:
    transformers = pytest.importorskip("transformers")
    config = transformers.DistilBertConfig(vocab_size=WORDS, dim=16, n_layers=2, n_heads=2, hidden_dim=16)
    data = [batch | {"labels": torch.arange(4) % 2} for batch in texts()]
    job = saved(transformers.DistilBertForSequenceClassification(config), data)
    assert layers(job, "pack")
    assert layers(job, "sequence_pool")
    assert not layers(job, "unpack")
    assert len({layer["from"][-1] for layer in layers(job, ATTENTION)}) == 1  # one mask


def test_several_texts_in_a_record() -> None:
    transformers = pytest.importorskip("transformers")
    config = transformers.BertConfig(vocab_size=WORDS, hidden_size=16, num_hidden_layers=1, num_attention_heads=2, intermediate_size=16)
    data = []
    for batch in texts():
        ids = torch.stack([batch["input_ids"], batch["input_ids"].roll(1, 0)], 1)
        data.append({"input_ids": ids, "attention_mask": (ids > 0).long(), "token_type_ids": ids % 2, "labels": torch.arange(4) % 2})

    torch.manual_seed(0)
    assert layers(saved(transformers.BertForMultipleChoice(config), data), ATTENTION)
