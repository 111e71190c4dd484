# Compresses images of clothes, 28x28 grey, to a code of 32 numbers and restores them.
name: fashion-autoencoder
seed: 1
data:
  format: idx
  train: {images: train-images-idx3-ubyte.gz, labels: train-labels-idx1-ubyte.gz}
  test: {images: t10k-images-idx3-ubyte.gz, labels: t10k-labels-idx1-ubyte.gz}
model:
  - flatten
  - dense: {units: 512, init: he_normal}
  - relu
  - dense: {units: 128, init: he_normal}
  - relu
  - dense: {units: 32, name: code}
  - dense: {units: 128, init: he_normal}
  - relu
  - dense: {units: 512, init: he_normal}
  - relu
  - dense: 784
  - sigmoid
recipe: autoencoder
loss: mse
optimizer: {adam: {lr: 0.001}}
schedule: {cosine: {warmup: 200, max_warmup: 0.2}}
epochs: 10
global_batch: 128
lanes: 8
workers: {min: 1, max: 8}
metrics: [rmse]
