version: "0.11"
name: version-11
data: {format: table, train: numbers.npy, target: c1}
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
