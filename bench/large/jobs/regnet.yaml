name: regnet
data: {format: images, train: photos, size: 224, stretch: false}
model:
  - conv2d: {filters: 32, stride: 2, padding: 1, bias: false}
  - batch_norm
  - relu
  - repeat:
      stages:
        - {width: 32, groups: 2, stride: 2, shortcut: [{conv2d: {filters: 32, kernel: 1, stride: 2, bias: false, name: down}}, {batch_norm: {name: down_norm}}]}
        - {width: 64, groups: 4, stride: 2, shortcut: [{conv2d: {filters: 64, kernel: 1, stride: 2, bias: false, name: down}}, {batch_norm: {name: down_norm}}]}
        - {width: 64, groups: 4, times: 1}
        - {width: 160, groups: 10, stride: 2, shortcut: [{conv2d: {filters: 160, kernel: 1, stride: 2, bias: false, name: down}}, {batch_norm: {name: down_norm}}]}
        - {width: 160, groups: 10, times: 6}
        - {width: 400, groups: 25, stride: 2, shortcut: [{conv2d: {filters: 400, kernel: 1, stride: 2, bias: false, name: down}}, {batch_norm: {name: down_norm}}]}
        - {width: 400, groups: 25, times: 11}
      layers:
        - residual:
            layers:
              - conv2d: {filters: $width, kernel: 1, bias: false}
              - batch_norm
              - relu
              - conv2d: {filters: $width, groups: $groups, stride: $stride, padding: 1, bias: false}
              - batch_norm
              - relu
              - conv2d: {filters: $width, kernel: 1, bias: false}
              - batch_norm
            shortcut: $shortcut
        - relu
  - global_avg_pool
  - dense
loss: cross_entropy
optimizer: {adamw: {lr: 0.0001}}
steps: 10
global_batch: 16
