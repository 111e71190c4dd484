name: auto-labels
data: {format: table, train: flats.xlsx, target: extras, test: {fraction: 0.2}, validation: {fraction: 0.1}, columns: {age: number, area: number, city: category, extras: list, listed: date, rent: number, sold: category}, inputs: {categories: [city, sold], numbers: [area, age, listed, rent]}, missing: median, missing_indicator: true, normalise: quantile, unknown: zero}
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
loss: binary_cross_entropy
metrics:
  - micro_f1
optimizer: {adamw: {lr: 0.005, weight_decay: 0.1}}
global_batch: 32
lanes: 4
schedule: {cosine: {max_warmup: 0.2, warmup: 0}}
early_stop: {patience: 3}
checkpoint: {every: 500}
