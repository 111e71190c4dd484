"""The capture avoids work that a large model cannot afford."""

import shutil
from unittest import mock

import pytest
import torch
from decoders import WORDS, saved
from torch import Tensor, nn
from torch.nn import functional as F

import lockstep.torch
from lockstep.torch._capture import _export, _functional


@pytest.mark.parametrize("family", ["llama", "bert"])
def test_one_trace_gives_the_same_job_as_two(family: str) -> None:
    transformers = pytest.importorskip("transformers")
    sizes = {"vocab_size": WORDS, "hidden_size": 16, "intermediate_size": 16, "num_hidden_layers": 1}
    config = transformers.AutoConfig.for_model(family, **sizes, num_attention_heads=4, num_key_value_heads=2)
    torch.manual_seed(0)
    module = (transformers.LlamaForCausalLM if family == "llama" else transformers.BertForMaskedLM)(config)

    with mock.patch.object(_functional, "retraced", side_effect=AssertionError("a second trace")):
        once = saved(module).read_text()

    shutil.rmtree("job")
    with mock.patch.object(_export, "functionalized", _functional.retraced):
        assert saved(module).read_text() == once


def records(count: int) -> list[Tensor]:
    """The first five have no label."""
    return [torch.ones(count, 3), torch.where(torch.arange(count) < 5, -100, 0)]


def test_sample_grows_until_it_has_a_label() -> None:
    step = _export.Step(nn.Linear(3, 2), F.cross_entropy)
    assert len(_export.sample_for(step, records, 2, [64])[0]) == 8


def test_refused_step_is_not_repeated_with_a_whole_batch() -> None:
    def loss(*_: Tensor) -> Tensor:
        raise lockstep.InvalidJob("refused")

    sample = mock.Mock(side_effect=records)
    with pytest.raises(lockstep.InvalidJob, match="refused"):
        _export.sample_for(_export.Step(nn.Linear(3, 2), loss), sample, 2, [64])
    sample.assert_called_once_with(2)
