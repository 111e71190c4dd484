# The job that the tests compare hashes of: small, yet with everything that
# could differ between clusters: convolutions, pooling, dropout, Adam.
name: cnn
seed: 7
data:
  format: idx
  train: {images: ../../../../examples/digits/data/train-images-idx3-ubyte.gz, labels: ../../../../examples/digits/data/train-labels-idx1-ubyte.gz}
  test: {images: ../../../../examples/digits/data/t10k-images-idx3-ubyte.gz, labels: ../../../../examples/digits/data/t10k-labels-idx1-ubyte.gz}
model:
  - conv2d: {filters: 8, kernel: 3, padding: 1}
  - relu
  - max_pool: 2
  - conv2d: {filters: 16, kernel: 3, padding: 1}
  - relu
  - max_pool: 2
  - flatten
  - dense: 32
  - relu
  - dropout: 0.25
  - dense: 10
loss: cross_entropy
optimizer: {adam: {lr: 0.002}}
steps: 300
global_batch: 64
lanes: 8
metrics: [accuracy]
