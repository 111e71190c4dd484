# Recognizes spam in text messages with a convolution over their words.
name: spam
seed: 1
data:
  format: csv
  train: SMSSpamCollection
  test: {fraction: 0.2, seed: 1}
  header: false
  names: [kind, message]
  separator: "\t"
  quotes: false
  target: kind
  columns: {kind: category, message: text}
  vocabulary: 2500
  length: 80
model:
  - embedding: 64
  - dropout: 0.3
  - transpose
  - conv1d: {filters: 128, kernel: 5, padding: 2}
  - relu
  - global_max_pool
  - dropout: 0.5
  - dense: {units: 2, name: kind}
loss: {cross_entropy: {class_weights: [1, 4]}}
optimizer: {adam: {lr: 0.003}}
schedule: cosine
epochs: 12
global_batch: 64
lanes: 8
metrics: [{f1: 1}, {precision: 1}, {recall: 1}, accuracy]
