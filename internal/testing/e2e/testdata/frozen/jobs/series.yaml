name: series
data: {format: series, train: sales.csv, target: units, time: day, by: shop, window: 4, period: week, calendar: month, test: {last: 2}}
loss: mse
optimizer: adam
model:
  - gaussian_noise
  - transpose
  - {conv1d: {filters: 6, causal: true}}
  - global_max_pool
  - dense
epochs: 2
global_batch: 12
lanes: 3
