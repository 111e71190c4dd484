name: adagrad
data: {format: table, train: numbers.npy, target: c1, test: {fraction: 0.25}, validation: {fraction: 0.2}, splitter: 1}
model:
  - {dense: 24}
  - relu
  - {dense: 17}
  - tanh
  - dense
loss: {huber: 0.5}
optimizer: {adagrad: {lr_decay: 0.01}}
schedule: {plateau: {patience: 1, min_delta: 1}}
early_stop: {patience: 3, min_delta: 1, restore_best: false}
epochs: 9
global_batch: 64
