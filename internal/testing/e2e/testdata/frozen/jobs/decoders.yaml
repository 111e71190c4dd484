name: decoders
data: {format: images, train: formats, size: 24, stretch: true}
model:
  - flatten
  - dense
loss: cross_entropy
optimizer: sgd
epochs: 2
global_batch: 12
lanes: 3
