version: "0.12"
name: split-groups
data: {format: table, train: flats.csv, validation: {fraction: 0.1}, test: {fraction: 0.25, group: area, stratify: true}, target: sold, columns: {age: number, area: ignore, city: category, extras: list, listed: date, rent: number, sold: category}, inputs: {categories: [city, extras], numbers: [age, listed, rent]}, missing: median, missing_indicator: true, normalise: quantile, splitter: 3, unknown: zero, zones: {listed: none}}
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
loss: cross_entropy
metrics:
  - accuracy
  - roc_auc
optimizer: {adamw: {lr: 0.005, weight_decay: 0.1}}
schedule: {cosine: {max_warmup: 0.2}}
epochs: 2
early_stop: {}
global_batch: 32
lanes: 4
