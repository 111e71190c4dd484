name: batch-loss
data: {format: arrays, train: arrays.npz, inputs: x, target: y}
model:
  - flatten
  - {dense: 2}
optimizer: adam
loss: {composed: {name: norm, like: raw, layers: [{subtract: {from: [output, target]}}, {pow: 2}], batch: [{records: 0, layers: [reduce, sqrt]}]}}
epochs: 2
global_batch: 12
lanes: 3
