name: spearman
data: {format: csv, columns: {city: category, listed: date, extras: list, sold: category}, train: flats.csv, target: rent, missing: mean, test: {fraction: 0.25}, validation: {fraction: 0.2}}
model:
  - {dense: 24}
  - relu
  - {dense: 17}
  - tanh
  - dense
optimizer: adam
loss: mse
metrics:
  - spearman
early_stop: {metric: spearman}
epochs: 2
global_batch: 12
lanes: 3
# lockstep: resolved with defaults 2
