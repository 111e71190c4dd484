# Classifies CIFAR-10 photographs, 32x32, with a pretrained ResNet-20.
# The layers have the names of the weights, so none need to be renamed.
name: cifar10-resnet20
data:
  format: images
  # This job only evaluates. Do not train on the images that it is evaluated on.
  train: {path: cifar10-test.tar, under: test}
  test: {path: cifar10-test.tar, under: test}
  size: 32
  mean: [0.485, 0.456, 0.406]
  std: [0.229, 0.224, 0.225]
model:
  - conv2d: {filters: 16, padding: 1, bias: false, name: conv1}
  - batch_norm: {name: bn1}
  - relu
  - repeat:
      stages: # The shortcuts have no parameters: they take every second pixel and add channels of zeros.
        - {name: layer1, filters: 16, times: 3}
        - {name: layer2, filters: 32, stride: 2, shortcut: [{max_pool: {size: 1, stride: 2}}, {pad: {before: 8, after: 8}}]}
        - {name: layer2, filters: 32, times: 2}
        - {name: layer3, filters: 64, stride: 2, shortcut: [{max_pool: {size: 1, stride: 2}}, {pad: {before: 16, after: 16}}]}
        - {name: layer3, filters: 64, times: 2}
      layers:
        - residual:
            layers:
              - conv2d: {filters: $filters, stride: $stride, padding: 1, bias: false, name: conv1}
              - batch_norm: {name: bn1}
              - relu
              - conv2d: {filters: $filters, padding: 1, bias: false, name: conv2}
              - batch_norm: {name: bn2}
            shortcut: $shortcut
        - relu
  - global_avg_pool
  - dense: {units: 10, name: linear}
start:
  weights: resnet20.safetensors
  sha256: 02926273efb1deadb6dc654c7087baea932ef2026d9f854680d6858146d85838
loss: cross_entropy
optimizer: {sgd: {lr: 0.01, momentum: 0.9}}
epochs: 1
global_batch: 256
lanes: 8
metrics: [accuracy]
