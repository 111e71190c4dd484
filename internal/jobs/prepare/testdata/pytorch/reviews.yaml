# Text, numbers and categories, with two targets. Every column has missing values.
name: reviews
seed: 1
data:
  format: csv
  train: train.csv
  test: test.csv
  columns: {text: text, department: category, recommended: category}
  inputs:
    review: text
    facts: [age, department, votes]
  target: [rating, recommended]
  missing: zero
  vocabulary: 24
  length: 20
model:
  - embedding: {dim: 6, from: review, name: words}
  - dropout: 0
  - sequence_pool: {kind: mean, name: text}
  - concat: {from: [text, facts]}
  - dense: {units: 8, name: mix}
  - relu: {name: hidden}
  - dense: {name: rating, from: hidden}
  - dense: {name: recommended, from: hidden}
outputs:
  - {from: rating, target: rating, loss: mse}
  - {from: recommended, target: recommended, loss: cross_entropy, weight: 0.5}
optimizer: {sgd: {lr: 0.1, momentum: 0.9}}
epochs: 2
global_batch: 16
lanes: 3
