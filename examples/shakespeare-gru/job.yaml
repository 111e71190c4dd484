# Writes like Shakespeare, character by character, with a GRU.
name: shakespeare-gru
seed: 1
data:
  format: text
  train: input.txt
  test: {fraction: 0.1}
  length: 128
model:
  - embedding: 64
  - gru: 256
  - dense: {units: 67, name: next}
loss: cross_entropy
optimizer: {muon: {lr: 0.02, momentum: 0.8, beta1: 0.8, beta2: 0.95, clip_norm: 1}}
schedule: {cosine: {warmup: 30, max_warmup: 0.2, hold: 0.6}}
epochs: 2
global_batch: 16
lanes: 8
metrics: [perplexity]
