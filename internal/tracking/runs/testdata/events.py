"""Prints what TensorBoard reads from the committed event file: python events.py.

Needs the package tensorboard. Expected:
  test/accuracy [(2000, 0.96875)]
  train/loss [(0, 1.0), (1000, 0.5), (2000, 0.3333333432674408)]
"""
import pathlib

from tensorboard.backend.event_processing.event_accumulator import EventAccumulator

events = EventAccumulator(str(pathlib.Path(__file__).parent))
events.Reload()
for tag in sorted(events.Tags()["scalars"]):
    print(tag, [(e.step, e.value) for e in events.Scalars(tag)])
