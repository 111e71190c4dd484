name: lamb
data: {format: csv, columns: {city: category, listed: date, extras: list, sold: category}, train: flats.csv, target: city, missing: drop, normalise: minmax, test: {folds: 4, fold: 2, stratify: true}}
model:
  - {dense: 24}
  - relu
  - {dense: 17}
  - tanh
  - dense
loss: hinge
optimizer: lamb
schedule: exponential
metrics:
  - {top_k: 2}
  - precision
  - recall
  - f1
epochs: 2
global_batch: 12
lanes: 3
