# Predicts the median house price in districts of California (1990) from eight numbers and
# one category.
name: housing
seed: 1
data:
  format: csv
  train: housing.csv
  test: {fraction: 0.2, seed: 1}
  target: median_house_value
  columns: {ocean_proximity: category}
  missing: mean
model:
  - dense: {units: 256, init: he_normal}
  - relu
  - dropout: 0.1
  - dense: {units: 128, init: he_normal}
  - relu
  - dropout: 0.05
  - dense: {units: 64, init: he_normal}
  - relu
  - dense: {units: 1, name: price}
loss: mse
optimizer: {adamw: {lr: 0.003, weight_decay: 0.05}}
schedule: {cosine: {warmup: 100, max_warmup: 0.2}}
epochs: 100
global_batch: 128
lanes: 8
metrics: [rmse]
