# The quality of white wines from 11 measurements (UCI Wine Quality).
name: wine
data: {format: csv, train: wine-quality/winequality-white.csv, validation: {fraction: 0.3}, target: quality}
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
    global_batch: [64, 256]
    model[0].dense: [4, 12, 36, 108]
    model[2].dropout: [0, 0.2, 0.4]
    optimizer.adam.lr: [0.0001, 0.0003, 0.001, 0.003, 0.01, 0.03, 0.1, 0.3]
