name: wide
data: {format: table, train: numbers.npy, target: c1}
model:
  - {dense: 1100}
  - layer_norm
  - {dense: 70}
  - relu
  - dense
loss: mse
optimizer: adam
steps: 3
global_batch: 300
lanes: 2
