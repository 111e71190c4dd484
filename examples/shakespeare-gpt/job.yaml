# Writes like Shakespeare, character by character, with a small GPT.
name: shakespeare-gpt
seed: 1
data:
  format: text
  train: input.txt
  test: {fraction: 0.1}
  length: 128
model:
  - embedding: {dim: 128, deviation: 0.02}
  - positions
  - repeat:
      name: blocks
      times: 4
      layers:
        - residual: [layer_norm, {attention: {heads: 4, causal: true}}]
        - residual: [layer_norm, {dense: 512}, gelu, {dense: 128}]
  - layer_norm
  - dense: {units: 67, name: next}
loss: cross_entropy
optimizer: {muon: {lr: 0.012, momentum: 0.8, beta1: 0.8, beta2: 0.95, weight_decay: 0.1, clip_norm: 1}}
schedule: {cosine: {warmup: 60, max_warmup: 0.2, hold: 0.6, end: 0.1}}
epochs: 3
global_batch: 16
lanes: 8
metrics: [perplexity]
