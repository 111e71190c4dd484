name: gpt128
data: {format: text, train: text.txt, length: 128}
model:
  - embedding: {dim: 768, deviation: 0.02}
  - positions
  - repeat:
      times: 4
      layers:
        - residual: [layer_norm, {attention: {heads: 12, causal: true}}]
        - residual: [layer_norm, {dense: 3072}, gelu, {dense: 768}]
  - layer_norm
  - dense
loss: cross_entropy
optimizer: {adamw: {lr: 0.0001}}
steps: 10
global_batch: 8
