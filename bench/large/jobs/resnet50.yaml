name: resnet50
data: {format: images, train: photos, size: 224, stretch: false}
model:
  - conv2d: {filters: 64, kernel: 7, stride: 2, padding: 3, bias: false}
  - batch_norm
  - relu
  - max_pool: {size: 3, stride: 2, padding: 1}
  - repeat:
      stages:
        - {inner: 64, outer: 256, shortcut: [{conv2d: {filters: 256, kernel: 1, stride: 1, bias: false, name: down}}, {batch_norm: {name: down_norm}}]}
        - {inner: 64, outer: 256, times: 2}
        - {inner: 128, outer: 512, stride: 2, shortcut: [{conv2d: {filters: 512, kernel: 1, stride: 2, bias: false, name: down}}, {batch_norm: {name: down_norm}}]}
        - {inner: 128, outer: 512, times: 3}
        - {inner: 256, outer: 1024, stride: 2, shortcut: [{conv2d: {filters: 1024, kernel: 1, stride: 2, bias: false, name: down}}, {batch_norm: {name: down_norm}}]}
        - {inner: 256, outer: 1024, times: 5}
        - {inner: 512, outer: 2048, stride: 2, shortcut: [{conv2d: {filters: 2048, kernel: 1, stride: 2, bias: false, name: down}}, {batch_norm: {name: down_norm}}]}
        - {inner: 512, outer: 2048, times: 2}
      layers:
        - residual:
            layers:
              - conv2d: {filters: $inner, kernel: 1, bias: false}
              - batch_norm
              - relu
              - conv2d: {filters: $inner, stride: $stride, padding: 1, bias: false}
              - batch_norm
              - relu
              - conv2d: {filters: $outer, kernel: 1, bias: false}
              - batch_norm
            shortcut: $shortcut
        - relu
  - global_avg_pool
  - dense
loss: cross_entropy
optimizer: {adamw: {lr: 0.0001}}
steps: 10
global_batch: 16
