# A GPT of two blocks, from scratch on the characters of Tiny Shakespeare.
name: gpt
data: {format: text, train: input.txt, test: {fraction: 0.1}, length: 32}
model:
  - embedding: {dim: 48, deviation: 0.02}
  - positions
  - repeat:
      name: blocks
      times: 2
      layers:
        - residual: [layer_norm, {attention: {heads: 3, causal: true}}]
        - residual: [layer_norm, {dense: 192}, gelu, {dense: 48}]
  - layer_norm
  - dense: 67
loss: cross_entropy
optimizer: {adamw: {lr: 0.005, weight_decay: 0.1, clip_norm: 1}}
schedule: {cosine: {warmup: 100}}
epochs: 2
global_batch: 32
lanes: 1
