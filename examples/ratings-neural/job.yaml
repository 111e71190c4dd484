# Predicts how many stars a user gives a film, from embeddings of both and dense layers.
name: ratings-neural
seed: 1
data:
  format: csv
  train: ratings.csv
  test: {fraction: 0.1, seed: 1}
  target: rating
  columns: {userId: id, movieId: id, timestamp: ignore}
  unknown: zero
model:
  - embedding: 16
  - flatten
  - dropout: 0.2
  - dense: {units: 64, init: he_normal}
  - relu
  - dropout: 0.2
  - dense: {units: 1, name: stars}
loss: mse
optimizer: {adamw: {lr: 0.003, weight_decay: 1}}
schedule: cosine
epochs: 10
global_batch: 256
lanes: 8
metrics: [rmse]
