version: "0.13"
resolved: true
name: resolved-field
data: {format: table, train: numbers.npy, test: {fraction: 0.25}, target: c1, splitter: 3}
model:
  - {dense: 24}
  - relu
  - {dense: 17}
  - tanh
  - dense
loss: mse
optimizer: {adam: {lr: 0.001}}
epochs: 2
global_batch: 12
lanes: 3
