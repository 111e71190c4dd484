version: "0.13"
resolved: true
name: flushed-moments
data: {format: table, train: numbers.npy, test: {fraction: 0.25}, target: c1, splitter: 3}
model:
  - {dense: 16}
  - relu
  - {dense: 16}
  - relu
  - dense
loss: mse
optimizer: {lion: {beta1: 0.01, beta2: 0.01, lr: 0.1}}
steps: 60
global_batch: 4
lanes: 2
edition: 15
