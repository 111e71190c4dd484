# Recognizes what a bank customer wants, one of 77 intents, with a convolution over words.
name: banking77
seed: 1
data:
  format: csv
  train: train.csv
  test: test.csv
  target: category
  columns: {text: text, category: category}
  vocabulary: 4000
  length: 32
model:
  - embedding: 96
  - dropout: 0.3
  - transpose
  - conv1d: {filters: 256, kernel: 3, padding: 1, init: he_normal}
  - relu
  - global_max_pool
  - dropout: 0.5
  - dense: {units: 77, name: intent}
loss: {cross_entropy: {label_smoothing: 0.1}}
optimizer: {adam: {lr: 0.003}}
schedule: cosine
epochs: 20
global_batch: 64
lanes: 8
metrics: [accuracy]
