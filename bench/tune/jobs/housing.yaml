# Median house prices in districts of California, as in examples/housing.
name: housing
data:
  format: csv
  train: california-housing/housing.csv
  validation: {fraction: 0.4}
  target: median_house_value
  columns: {ocean_proximity: category}
  missing: mean
model: [{dense: 32}, relu, {dropout: 0.1}, {dense: 1}]
loss: mse
optimizer: {adam: {lr: 0.001}}
epochs: 9
global_batch: 128
lanes: 1
metrics: [rmse]
search:
  method: grid
  halving: false
  metric: rmse
  fields:
    global_batch: [128, 512]
    model[0].dense: [4, 12, 36, 108]
    model[2].dropout: [0, 0.2, 0.4]
    optimizer.adam.lr: [0.0001, 0.0003, 0.001, 0.003, 0.01, 0.03, 0.1, 0.3]
