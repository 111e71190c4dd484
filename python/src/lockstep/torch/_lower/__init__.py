"""Turns a captured graph into the layers and the loss of a job."""
