# Classifies photographs of clothes, 32x32, in ten classes: a ResNet-20 that was trained on other
# images is frozen, and a new head is trained. The layers have the names of the weights.
name: clothes
seed: 1
data:
  format: images
  train: {path: clothing.tar, under: train}
  test: {path: clothing.tar, under: test}
  size: 32
  stretch: true
  mean: [0.485, 0.456, 0.406]
  std: [0.229, 0.224, 0.225]
augment:
  - flip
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
  - avg_pool
  - flatten
  - dense: {units: 10, name: kind}
start:
  weights: resnet20.safetensors
  sha256: 02926273efb1deadb6dc654c7087baea932ef2026d9f854680d6858146d85838
  skip: ['linear\..*']
groups:
  - {match: ['(conv1|bn1|layer.*)\..*'], lr_factor: 0}
loss: cross_entropy
optimizer: {adam: {lr: 0.003}}
schedule: cosine
epochs: 8
global_batch: 64
lanes: 8
metrics: [accuracy]
