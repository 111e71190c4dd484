# Predicts the rating of a clothing review and whether its author recommends the item, from the text and a few facts.
name: reviews
seed: 1
data:
  format: csv
  train: train.csv
  test: test.csv
  validation: {fraction: 0.1}
  columns: {Review Text: text, Department Name: category, Recommended IND: category}
  inputs:
    review: Review Text
    facts: [Age, Positive Feedback Count, Department Name]
  target: [Rating, Recommended IND]
  missing: zero
  vocabulary: 2000
  length: 256
model:
  - embedding: {dim: 32, from: review}
  - dropout: 0.3
  - sequence_pool: {kind: mean, name: text}
  - concat: {from: [text, facts]}
  - dense: 32
  - relu: {name: hidden}
  - dense: {name: rating, from: hidden}
  - dense: {name: recommended, from: hidden}
outputs:
  - {from: rating, target: Rating, loss: mse, metrics: [rmse]}
  - {from: recommended, target: Recommended IND, loss: cross_entropy, metrics: [accuracy, roc_auc]}
optimizer: {adam: 0.01}
early_stop: {metric: rating/rmse, patience: 3}
epochs: 20
global_batch: 64
lanes: 4
