# Classifies images of clothes with a small dense network.
name: fashion-mnist
data:
  format: idx
  train: {images: train-images-idx3-ubyte.gz, labels: train-labels-idx1-ubyte.gz}
  test: {images: t10k-images-idx3-ubyte.gz, labels: t10k-labels-idx1-ubyte.gz}
  normalise: true
model:
  - flatten
  - dense: {units: 128, init: he_normal}
  - relu
  - dropout: 0.2
  - dense: 10
loss: cross_entropy
optimizer: {adam: {lr: 0.001}}
schedule: {cosine: {warmup: 200}}
epochs: 6
global_batch: 64
lanes: 8
metrics: [accuracy]
