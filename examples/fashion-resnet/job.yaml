# Classifies images of clothes, 28x28 grey, in ten classes with a small residual network and augmentation.
name: fashion-resnet
seed: 1
data:
  format: idx
  train: {images: train-images-idx3-ubyte.gz, labels: train-labels-idx1-ubyte.gz}
  test: {images: t10k-images-idx3-ubyte.gz, labels: t10k-labels-idx1-ubyte.gz}
  normalise: true
augment:
  - crop: 2
  - flip
model:
  - conv2d: {filters: 32, padding: 1, bias: false, init: he_normal}
  - batch_norm: {over: lane}
  - relu
  - repeat:
      name: stage
      stages: [{filters: 48}, {filters: 96}] # at 14x14 and 7x7
      layers:
        - max_pool
        - conv2d: {filters: $filters, padding: 1, bias: false, init: he_normal}
        - batch_norm: {over: lane}
        - relu
        - residual:
            - conv2d: {filters: $filters, padding: 1, bias: false, init: he_normal}
            - batch_norm: {over: lane}
            - relu
            - conv2d: {filters: $filters, padding: 1, bias: false, init: he_normal}
            - batch_norm: {over: lane}
        - relu
  - global_avg_pool
  - dense: {units: 10, name: logits}
loss: cross_entropy
optimizer: {sgd: {lr: 0.1, momentum: 0.9, nesterov: true, weight_decay: 0.0005}}
schedule: {one_cycle: {peak: 0.2}}
epochs: 16
global_batch: 128
lanes: 8
metrics: [accuracy]
