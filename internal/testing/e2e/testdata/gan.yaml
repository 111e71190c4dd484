# A GAN whose networks take turns: each has an optimizer and batch-norm statistics
# of its own, and a checkpoint may fall on either turn.
name: gan
seed: 7
data:
  format: idx
  train: {images: ../../../../examples/digits/data/train-images-idx3-ubyte.gz, labels: ../../../../examples/digits/data/train-labels-idx1-ubyte.gz}
model:
  - dense: {units: 196, bias: false}
  - reshape: [4, 7, 7]
  - batch_norm
  - relu
  - conv_transpose2d: 2
  - relu
  - conv_transpose2d: 1
  - sigmoid
recipe:
  gan:
    latent: 8
    discriminator_steps: 2
    discriminator:
      - conv2d: {filters: 4, kernel: 4, stride: 2, padding: 1}
      - batch_norm
      - leaky_relu: 0.2
      - flatten
      - dense: 1
    optimizer: {adam: {lr: 0.0001}}
loss: binary_cross_entropy
optimizer: {adam: {lr: 0.0002, beta1: 0.5}}
steps: 300
global_batch: 64
lanes: 8
