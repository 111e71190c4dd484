version: "0.13"
resolved: true
name: weighted-labels
data: {format: table, train: flats.xlsx, validation: {fraction: 0.1}, test: {fraction: 0.2}, target: extras, columns: {age: number, area: number, city: category, extras: list, listed: date, rent: number, sold: category}, inputs: {categories: [city, sold], numbers: [area, age, listed]}, missing: median, missing_indicator: true, normalise: quantile, splitter: 3, unknown: zero, weight: rent, zones: {listed: none}}
model:
  - {piecewise_linear: {name: numbers_vector, from: numbers, bins: 4}}
  - {concat: {from: [categories, numbers_vector]}}
  - ensemble
  - {dense: 256}
  - relu
  - {dropout: 0.2}
  - {dense: 256}
  - relu
  - {dropout: 0.2}
  - ensemble_head
loss: binary_cross_entropy
metrics:
  - micro_f1
optimizer: {adamw: {lr: 0.005, weight_decay: 0.1}}
schedule: {cosine: {max_warmup: 0.2}}
epochs: 2
early_stop: {}
global_batch: 32
lanes: 4
mean_weights: 1136.0
tune_thresholds: true
