name: json-rules
data: {format: table, train: json/folder, target: cost, missing: mean, rules: 6}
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
# lockstep: resolved with defaults 3
