name: auto-classes
data: {format: table, train: flats.parquet, target: sold, refit: true, test: {fraction: 0.2, stratify: true}, validation: {fraction: 0.1}, columns: {age: number, area: number, city: category, extras: list, listed: date, rent: number, sold: category}, inputs: {categories: [city, extras], numbers: [area, age, listed, rent]}, missing: median, missing_indicator: true, normalise: quantile, unknown: zero}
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
loss: cross_entropy
metrics:
  - accuracy
  - roc_auc
optimizer: {adamw: {lr: 0.005, weight_decay: 0.1}}
global_batch: 32
lanes: 4
schedule: {cosine: {max_warmup: 0.2, warmup: 0}}
early_stop: {patience: 3}
checkpoint: {every: 500}
