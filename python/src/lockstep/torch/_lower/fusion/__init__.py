"""Replaces compositions of primitives by the fused layers that compute the same.

The mean cross-entropy of shifted or masked labels is fused, even with soft-capped logits. With 1,024 classes or more, the fused
loss skips ignored positions. A summed loss, or a loss with further terms, is not fused.

Rotary embeddings are fused unless the batch has position_ids or their tables have 16 bits. Attention that is written out is fused
unless it caps its scores, as Gemma 2 does, or calls masked_fill with a finite number. Layers with computed weights, as in weight
normalization, and recurrent layers with an initial state are not fused.

Unfused attention, unfused losses, cross-attention and recurrent layers spend time on padded positions. Linear layers and
self-attention skip the padding, unless the step calls rand, randint or bernoulli.
"""
