name: average-precision
data: {format: csv, columns: {city: category, listed: date, extras: list, sold: category}, train: flats.csv, target: sold, missing: mean, test: {fraction: 0.25}, validation: {fraction: 0.2}}
model:
  - {dense: 24}
  - relu
  - {dense: 17}
  - tanh
  - dense
optimizer: adam
loss: {cross_entropy: {class_weights: {"no": 0.96, "yes": 1.0434782608695652}}}
metrics:
  - average_precision
early_stop: {metric: average_precision}
epochs: 2
global_batch: 12
lanes: 3
# lockstep: resolved with defaults 2
