# The GPT of examples/shakespeare-gpt, for one pass over a part of a dictionary.
name: long-gpt
data: {format: text, train: {path: input.txt, take: 32000000}, test: {fraction: 0.01}, length: 128}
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
  - dense: {units: 98, name: next}
loss: cross_entropy
optimizer: {muon: {lr: 0.012, momentum: 0.8, beta1: 0.8, beta2: 0.95, weight_decay: 0.1, clip_norm: 1}}
schedule: {cosine: {warmup: 100, hold: 0.6, end: 0.1}}
epochs: 1
global_batch: 16
lanes: 1
