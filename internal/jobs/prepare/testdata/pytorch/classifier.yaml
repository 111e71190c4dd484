# A text classifier with each kind of layer that mixes positions, and so could read padding.
name: classifier
seed: 1
data:
  format: csv
  train: train.csv
  test: test.csv
  columns: {text: text, tone: category}
  inputs: {review: text}
  target: tone
  missing: zero
  length: 80
model:
  - embedding: {dim: 6, from: review, name: words}
  - dropout: 0
  - residual: [{attention: {heads: 2}}]
  - conv1d: {filters: 5, same: true}
  - tanh
  - gru: {units: 4, bidirectional: true}
  - sequence_pool: max
  - dense
loss: cross_entropy
optimizer: {sgd: {lr: 0.2, momentum: 0.9}}
epochs: 2
global_batch: 16
lanes: 3
