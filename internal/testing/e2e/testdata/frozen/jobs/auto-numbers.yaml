name: auto-numbers
data: {format: table, train: spelled.csv, target: rent, test: {fraction: 0.2}, validation: {fraction: 0.1}, columns: {area: number, city: category, listed: date, rent: number, visit: number}, inputs: {categories: [city], numbers: [area, listed, visit]}, separator: ";", missing: median, missing_indicator: true, normalise: quantile, unknown: zero}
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
epochs: 2
loss: mse
metrics:
  - rmse
  - mae
  - r2
optimizer: {adamw: {lr: 0.005, weight_decay: 0.1}}
global_batch: 32
lanes: 4
schedule: {cosine: {max_warmup: 0.2, warmup: 0}}
early_stop: {patience: 3}
checkpoint: {every: 500}
