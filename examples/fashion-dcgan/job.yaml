# Generates images of clothes, 28x28 grey, from random numbers, with a GAN.
name: fashion-dcgan
seed: 1
data:
  format: idx
  train: {images: train-images-idx3-ubyte.gz, labels: train-labels-idx1-ubyte.gz}
  mean: [0.5] # with std: pixels from -1 to 1, like the output of tanh
  std: [0.5]
model:
  - dense: {units: 3136, bias: false}
  - reshape: [64, 7, 7]
  - batch_norm: {over: lane}
  - relu
  - conv_transpose2d: {filters: 32, bias: false} # 14x14
  - batch_norm: {over: lane}
  - relu
  - conv_transpose2d: 1                          # 28x28
  - tanh
recipe:
  gan:
    latent: 64
    discriminator:
      - conv2d: {filters: 32, kernel: 4, stride: 2, padding: 1}              # 14x14
      - leaky_relu: 0.2
      - conv2d: {filters: 64, kernel: 4, stride: 2, padding: 1, bias: false} # 7x7
      - batch_norm: {over: lane}
      - leaky_relu: 0.2
      - flatten
      - dense: 1
loss: binary_cross_entropy
optimizer: {adam: {lr: 0.0002, beta1: 0.5}}
epochs: 15
global_batch: 64
lanes: 2
workers: {min: 1, max: 2}
