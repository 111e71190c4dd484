"""Brings a script's batches to its job."""
