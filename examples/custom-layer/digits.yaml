# Recognizes the digits of examples/digits. main.go adds the model and the loss.
name: digits-gated
seed: 42
data:
  format: idx
  train: {images: ../digits/data/train-images-idx3-ubyte.gz, labels: ../digits/data/train-labels-idx1-ubyte.gz}
  test: {images: ../digits/data/t10k-images-idx3-ubyte.gz, labels: ../digits/data/t10k-labels-idx1-ubyte.gz}
optimizer: {adam: {lr: 0.003}}
epochs: 2
global_batch: 128
lanes: 8
metrics: [accuracy]
