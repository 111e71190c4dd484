name: lion
data: {format: csv, columns: {city: category, listed: date, extras: list, sold: category}, train: flats.csv, target: sold, missing: zero, normalise: robust, test: {fraction: 0.3, group: city}}
model:
  - {dense: 24}
  - relu
  - {dense: 17}
  - tanh
  - dense
loss: {binary_cross_entropy: {positive_weight: 2}}
optimizer: lion
schedule: one_cycle
shuffle: lane
epochs: 2
global_batch: 12
lanes: 3
