# Every lane trains by itself here, in rounds that do not divide an epoch, and keeps running
# statistics of its own. Lanes have different numbers of records, and workers exchange 8 bits.
name: local
seed: 4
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
  - dropout: 0.1
  - dense: 10
loss: cross_entropy
optimizer: {adam: {lr: 0.002}}
schedule: cosine
local_steps: 20
gradients: int8
steps: 300
global_batch: 64
lanes: 6
metrics: [accuracy]
