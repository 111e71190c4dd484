# Recognizes handwritten digits, 28x28 grey, with a small convolutional network.
name: mnist
seed: 1
data:
  format: idx
  train: {images: train-images-idx3-ubyte.gz, labels: train-labels-idx1-ubyte.gz}
  test: {images: t10k-images-idx3-ubyte.gz, labels: t10k-labels-idx1-ubyte.gz}
  normalise: true
model:
  - conv2d: {filters: 32, kernel: 3, same: true, init: he_normal}
  - relu
  - max_pool
  - conv2d: {filters: 64, kernel: 3, same: true, init: he_normal}
  - relu
  - max_pool
  - flatten
  - dropout: 0.25
  - dense: {units: 128, init: he_normal}
  - relu
  - dropout: 0.4
  - dense: {units: 10, name: logits}
loss: cross_entropy
optimizer: {adam: {lr: 0.002}}
schedule: {cosine: {warmup: 100, max_warmup: 0.2}}
epochs: 6
global_batch: 128
lanes: 8
workers: {min: 1, max: 8}
metrics: [accuracy]
