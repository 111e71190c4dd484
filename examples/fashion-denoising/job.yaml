# Removes noise from images of clothes, 28x28 grey, and restores missing pixels.
name: fashion-denoising
seed: 1
data:
  format: idx
  train: {images: train-images-idx3-ubyte.gz, labels: train-labels-idx1-ubyte.gz}
  test: {images: t10k-images-idx3-ubyte.gz, labels: t10k-labels-idx1-ubyte.gz}
model:
  - conv2d: {filters: 16, kernel: 3, stride: 2, padding: 1, init: he_normal}     # 14x14
  - relu
  - conv2d: {filters: 32, kernel: 3, stride: 2, padding: 1, init: he_normal}     # 7x7
  - relu
  - conv2d: {filters: 32, kernel: 3, same: true, init: he_normal}
  - relu
  - conv_transpose2d: {filters: 16, kernel: 4, stride: 2, padding: 1, init: he_normal}  # 14x14
  - relu
  - conv_transpose2d: {filters: 1, kernel: 4, stride: 2, padding: 1}             # 28x28
  - sigmoid
recipe: {denoising_autoencoder: {noise: 0.3, mask: 0.3}}
loss: mse
optimizer: {adam: {lr: 0.001}}
schedule: {cosine: {warmup: 200, max_warmup: 0.2}}
epochs: 5
global_batch: 128
lanes: 8
workers: {min: 1, max: 8}
metrics: [rmse]
