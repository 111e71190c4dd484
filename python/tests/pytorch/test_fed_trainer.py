"""A Trainer whose data differ from epoch to epoch."""

from typing import Any

import pytest
import torch
from test_trainer import classifier, logged, without_telemetry  # noqa: F401 - a fixture

import lockstep.torch


class Growing(torch.utils.data.Dataset):
    """One text is longer in the seventh epoch."""

    def __init__(self) -> None:
        self.epoch = 0

    def set_epoch(self, epoch: int) -> None:
        self.epoch = epoch

    def __len__(self) -> int:
        return 24

    def __getitem__(self, i: int) -> dict[str, Any]:
        length = 12 if (self.epoch, i) == (6, 13) else 3 + i % 4
        return {"input_ids": [2 + (i + j + self.epoch) % 13 for j in range(length)], "label": i % 2}


@pytest.mark.parametrize("draws", [None, 8])
def test_a_late_long_text_follows_the_trainer(draws: int | None, capsys: pytest.CaptureFixture[str]) -> None:
    def create(folder: str) -> Any:
        trainer = classifier(folder, num_train_epochs=8, gradient_accumulation_steps=1, save_strategy="no")
        trainer.train_dataset = Growing()
        return trainer

    theirs = create("theirs")
    theirs.train()

    ours = create("ours")
    lockstep.torch.fit(ours, draws=draws, workers=1, threads=1)
    assert ("a new job continues the training after step 39" in capsys.readouterr().err) == (draws is None)

    torch.testing.assert_close(ours.model.state_dict(), theirs.model.state_dict(), atol=2e-5, rtol=0)
    assert (ours.state.global_step, ours.state.epoch) == (48, 8)
    assert logged(ours, "learning_rate") == logged(theirs, "learning_rate")
    assert logged(ours, "eval_loss") == pytest.approx(logged(theirs, "eval_loss"), rel=1e-4)
