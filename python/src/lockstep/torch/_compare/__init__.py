"""Checks that a job computes the same step as PyTorch."""
