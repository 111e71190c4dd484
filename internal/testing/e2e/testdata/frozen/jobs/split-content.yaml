version: "0.12"
name: split-content
data: {format: table, train: numbers.npy, validation: {fraction: 0.2}, test: {fraction: 0.25}, target: c1, splitter: 3, unseen: {below: 0.6}}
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
