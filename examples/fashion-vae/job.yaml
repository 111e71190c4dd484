# A variational autoencoder for images of clothes, 28x28 grey, with a code of 20 numbers.
name: fashion-vae
seed: 1
data:
  format: idx
  train: {images: train-images-idx3-ubyte.gz, labels: train-labels-idx1-ubyte.gz}
  test: {images: t10k-images-idx3-ubyte.gz, labels: t10k-labels-idx1-ubyte.gz}
model:
  - flatten
  - dense: {units: 512, init: he_normal}
  - relu
  - dense: {units: 40, name: code}
  - gaussian_sample
  - dense: {units: 512, init: he_normal}
  - relu
  - dense: 784
  - sigmoid
recipe: variational_autoencoder
loss: binary_cross_entropy
optimizer: {adam: {lr: 0.001}}
schedule: {cosine: {warmup: 200, max_warmup: 0.2}}
epochs: 20
global_batch: 128
lanes: 8
workers: {min: 1, max: 8}
