"""Runs the Trainer of transformers or TRL with a job in place of its epochs. Only this folder uses their private names."""
