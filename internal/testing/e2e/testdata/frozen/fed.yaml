name: fed
feed: {steps_per_epoch: 40}
data: {format: arrays, train: sample.safetensors, validation: validation.safetensors, target: y, classes: 3}
model:
  - {dense: 8}
  - {dropout: 0.1}
  - {dense: 3}
loss: cross_entropy
optimizer: {adam: {lr: 0.01}}
epochs: 3
global_batch: 10
lanes: 4
# lockstep: resolved with defaults 3
