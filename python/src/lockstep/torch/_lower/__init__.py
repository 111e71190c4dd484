"""Turns a captured graph into the layers and the loss of a job.

The job's loss becomes NaN if an infinity reaches an interpolation, an adaptive pooling or a remainder.
"""
