# A ResNet of bottleneck blocks from scratch, for one epoch on the smaller file of Fashion-MNIST.
name: resnet
data:
  format: idx
  train: {images: fashion-mnist/t10k-images-idx3-ubyte.gz, labels: fashion-mnist/t10k-labels-idx1-ubyte.gz}
  test: {fraction: 0.2}
  normalise: true
model:
  - conv2d: {filters: 128, kernel: 4, stride: 4, bias: false}
  - batch_norm
  - relu
  - repeat:
      stages:
        - {stride: 2, shortcut: [{conv2d: {filters: 256, kernel: 1, stride: 2, bias: false, name: down}}, {batch_norm: {name: down_norm}}]}
        - {times: 2}
      layers:
        - residual:
            layers:
              - conv2d: {filters: 128, kernel: 1, bias: false}
              - batch_norm
              - relu
              - conv2d: {filters: 128, stride: $stride, padding: 1, bias: false}
              - batch_norm
              - relu
              - conv2d: {filters: 256, kernel: 1, bias: false}
              - batch_norm
            shortcut: $shortcut
        - relu
  - global_avg_pool
  - dense
loss: cross_entropy
optimizer: {sgd: {lr: 0.05, momentum: 0.9, nesterov: true, weight_decay: 0.0005}}
schedule: {cosine: {warmup: 25}}
epochs: 1
global_batch: 32
lanes: 2
