# Handwritten digits, 28x28 grey, by a small convolutional network.
name: digits
# This job gets no defaults, so every release trains the same model. Remove the next line if you change the job.
resolved: true
seed: 42
data:
  format: idx
  train: {images: data/train-images-idx3-ubyte.gz, labels: data/train-labels-idx1-ubyte.gz}
  test: {images: data/t10k-images-idx3-ubyte.gz, labels: data/t10k-labels-idx1-ubyte.gz}
augment: [{crop: 1}]
model:
  - conv2d: {filters: 8, kernel: 5, stride: 2, padding: 2, init: he_normal}
  - relu
  - conv2d: {filters: 16, kernel: 3, stride: 2, padding: 1, init: he_normal}
  - relu
  - flatten
  - dropout: 0.1
  - dense: {units: 64, init: he_normal}
  - relu
  - dense: {units: 10, name: logits}
loss: cross_entropy
optimizer: {adamw: {lr: 0.008, weight_decay: 0.3}}
schedule: {cosine: {warmup: 100}}
epochs: 12
global_batch: 128
lanes: 8
metrics: [accuracy]
