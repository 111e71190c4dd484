"""Captures a module and its loss as a graph of PyTorch operators."""
