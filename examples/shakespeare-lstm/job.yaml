# Writes like Shakespeare, character by character, with an LSTM.
name: shakespeare-lstm
seed: 1
data:
  format: text
  train: input.txt
  test: {fraction: 0.1}
  length: 128
model:
  - embedding: 64
  - lstm: 256
  - dense: {units: 67, name: next}
loss: cross_entropy
optimizer: {adam: {lr: 0.005, clip_norm: 1}}
schedule: {cosine: {warmup: 50, max_warmup: 0.2}}
epochs: 3
global_batch: 16
lanes: 8
metrics: [perplexity]
