"""Translates a script's optimizer and scheduler."""
