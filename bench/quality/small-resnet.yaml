# A narrow ResNet of six convolutions, from scratch on Fashion-MNIST.
name: resnet
data:
  format: idx
  train: {images: train-images-idx3-ubyte.gz, labels: train-labels-idx1-ubyte.gz}
  test: {images: t10k-images-idx3-ubyte.gz, labels: t10k-labels-idx1-ubyte.gz}
  normalise: true
model:
  - repeat:
      name: stage
      stages: [{filters: 16}, {filters: 32}] # at 14x14 and 7x7
      layers:
        - conv2d: {filters: $filters, stride: 2, padding: 1, bias: false, init: he_normal}
        - batch_norm
        - relu
        - residual:
            - conv2d: {filters: $filters, padding: 1, bias: false, init: he_normal}
            - batch_norm
            - relu
            - conv2d: {filters: $filters, padding: 1, bias: false, init: he_normal}
            - batch_norm
        - relu
  - global_avg_pool
  - dense: 10
loss: cross_entropy
optimizer: {sgd: {lr: 0.2, momentum: 0.9, nesterov: true, weight_decay: 0.0005}}
schedule: {cosine: {warmup: 100, hold: 0.3}}
epochs: 2
global_batch: 64
lanes: 1
metrics: [accuracy]
