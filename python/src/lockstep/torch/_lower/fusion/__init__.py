"""Replaces compositions of primitives by the fused layers that compute the same."""
