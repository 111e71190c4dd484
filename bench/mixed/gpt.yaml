# A GPT from scratch, on characters.
name: gpt
data: {format: text, train: text/tinyshakespeare/input.txt, test: {fraction: 0.05}, length: 64}
model:
  - embedding: {dim: 128, deviation: 0.02}
  - positions
  - repeat:
      times: 2
      layers:
        - residual: [layer_norm, {attention: {heads: 4, causal: true}}]
        - residual: [layer_norm, {dense: 512}, gelu, {dense: 128}]
  - layer_norm
  - dense
loss: cross_entropy
optimizer: {adamw: {lr: 0.002, weight_decay: 0.1, clip_norm: 1}}
schedule: {cosine: {warmup: 100}}
steps: 10000
global_batch: 4
lanes: 2
