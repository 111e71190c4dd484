"""Runs Lightning's Trainer.fit with a job in place of its optimization. Only this folder uses Lightning's private names.

Lightning itself prepares the data, creates the optimizer and restores a checkpoint. _review then refuses what a job cannot
follow, and _loop trains the loss of _step. Whenever the job waits, _replay lets Lightning's own loop catch up with it, so that
Lightning logs, validates and saves as usual. Nothing here imports Lightning, which has two package names.
"""
