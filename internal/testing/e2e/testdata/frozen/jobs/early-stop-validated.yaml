version: "0.12"
name: early-stop-validated
data: {format: table, train: numbers.npy, validation: {fraction: 0.1}, test: {fraction: 0.25}, target: c1, splitter: 3}
model:
  - {dense: 24}
  - relu
  - {dense: 17}
  - tanh
  - dense
loss: mse
optimizer: {adam: {lr: 0.001}}
epochs: 2
early_stop: {patience: 2}
global_batch: 12
lanes: 3
