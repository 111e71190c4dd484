name: auto-quantiles
data: {format: table, train: flats.csv, target: rent, test: {fraction: 0.2}, validation: {fraction: 0.1}, columns: {age: number, area: number, city: category, extras: list, listed: date, rent: number, sold: category}, inputs: {categories: [city, extras, sold], numbers: [area, age, listed]}, missing: median, missing_indicator: true, normalise: quantile, unknown: zero}
model:
  - {piecewise_linear: {bins: 4, dim: 8, from: numbers, name: numbers_vector}}
  - {concat: {from: [categories, numbers_vector]}}
  - {ensemble: 8}
  - {dense: 256}
  - relu
  - {dropout: 0.2}
  - {dense: 256}
  - relu
  - {dropout: 0.2}
  - ensemble_head
loss: {quantile: [0.1, 0.5, 0.9]}
calibrate: true
epochs: 2
metrics:
  - rmse
  - mae
  - coverage
optimizer: {adamw: {lr: 0.005, weight_decay: 0.1}}
global_batch: 32
lanes: 4
schedule: {cosine: {max_warmup: 0.2, warmup: 0}}
early_stop: {patience: 3}
checkpoint: {every: 500}
