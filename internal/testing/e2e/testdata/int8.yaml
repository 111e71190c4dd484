# Workers exchange gradients of 8 bits here, from layers that sum over the records of a
# lane in different ways.
name: int8
seed: 3
data:
  format: idx
  train: {images: ../../../../examples/digits/data/train-images-idx3-ubyte.gz, labels: ../../../../examples/digits/data/train-labels-idx1-ubyte.gz}
  test: {images: ../../../../examples/digits/data/t10k-images-idx3-ubyte.gz, labels: ../../../../examples/digits/data/t10k-labels-idx1-ubyte.gz}
model:
  - conv2d: {filters: 8, kernel: 3}
  - batch_norm
  - relu
  - max_pool: 2
  - flatten
  - dense: 32
  - layer_norm
  - relu
  - dense: 10
loss: cross_entropy
optimizer: {adam: {lr: 0.002}}
gradients: int8
steps: 300
global_batch: 64
lanes: 8
metrics: [accuracy]
