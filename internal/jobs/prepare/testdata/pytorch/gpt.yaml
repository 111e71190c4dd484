# A GPT of blocks, whose output layer is tied to its embedding.
name: gpt
seed: 1
data: {format: text, train: train.txt, test: test.txt, length: 12}
model:
  - embedding: {dim: 8, name: words}
  - dropout: 0
  - positions
  - repeat:
      name: blocks
      times: 2
      layers:
        - residual: [layer_norm, {attention: {heads: 2, causal: true}}]
        - residual: [layer_norm, {dense: 16}, gelu, {dense: 8}]
  - layer_norm
  - dense: {tie: words, bias: false}
loss: cross_entropy
optimizer: {adamw: {lr: 0.01, epsilon: 0.0001, weight_decay: 0.1, clip_norm: 1}}
epochs: 2
global_batch: 16
lanes: 3
