name: adadelta
data: {format: table, train: numbers.npy, target: [c5, c6]}
model:
  - {dense: 24}
  - relu
  - {dense: 17}
  - tanh
  - dense
loss: kl_divergence
optimizer: adadelta
schedule: {table: [1, 0.5, 0.2]}
groups:
  - {match: ".*bias", lr_factor: 2, rho: 0.5, schedule: cosine}
epochs: 2
global_batch: 12
lanes: 3
