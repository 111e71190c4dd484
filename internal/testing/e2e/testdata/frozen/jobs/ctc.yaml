name: ctc
data: {format: arrays, train: arrays.npz, inputs: x, target: labels, classes: 4}
model:
  - {rnn: 6}
  - {dense: 4}
loss: ctc
optimizer: adam
recipe: supervised
epochs: 2
global_batch: 12
lanes: 3
