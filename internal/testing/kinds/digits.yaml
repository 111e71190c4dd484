# Recognizes the digits of examples/digits with a small network that uses the layer of this program.
name: digits-prelu
seed: 42
data:
  format: idx
  train: {images: ../../../examples/digits/data/train-images-idx3-ubyte.gz, labels: ../../../examples/digits/data/train-labels-idx1-ubyte.gz}
  test: {images: ../../../examples/digits/data/t10k-images-idx3-ubyte.gz, labels: ../../../examples/digits/data/t10k-labels-idx1-ubyte.gz}
model:
  - flatten
  - dense: {units: 64, init: he_normal}
  - prelu: {name: bend}
  - dense: {units: 10, name: logits}
loss: cross_entropy
optimizer: {adam: {lr: 0.003}}
epochs: 2
global_batch: 128
lanes: 8
metrics: [accuracy]
