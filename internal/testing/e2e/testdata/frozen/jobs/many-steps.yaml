name: many-steps
data: {format: table, train: numbers.npy, target: c1}
model:
  - {dense: 24}
  - relu
  - {dense: 17}
  - tanh
  - dense
loss: mse
optimizer: adam
steps: 300
global_batch: 4
lanes: 2
