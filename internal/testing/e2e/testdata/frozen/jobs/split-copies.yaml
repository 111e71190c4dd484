name: split-copies
data: {format: table, train: numbers.npy, target: c1, test: {fraction: 0.25, copies: together}, appended_at: 20}
model:
  - {dense: 24}
  - relu
  - {dense: 17}
  - tanh
  - dense
loss: mse
optimizer: adam
epochs: 2
global_batch: 12
lanes: 3
# lockstep: resolved with defaults 2
