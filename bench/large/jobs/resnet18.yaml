name: resnet18
data: {format: images, train: photos, size: 224, stretch: false}
model:
  - conv2d: {filters: 64, kernel: 7, stride: 2, padding: 3, bias: false}
  - batch_norm
  - relu
  - max_pool: {size: 3, stride: 2, padding: 1}
  - repeat:
      stages:
        - {filters: 64, times: 2}
        - {filters: 128, stride: 2, shortcut: [{conv2d: {filters: 128, kernel: 1, stride: 2, bias: false, name: down}}, {batch_norm: {name: down_norm}}]}
        - {filters: 128}
        - {filters: 256, stride: 2, shortcut: [{conv2d: {filters: 256, kernel: 1, stride: 2, bias: false, name: down}}, {batch_norm: {name: down_norm}}]}
        - {filters: 256}
        - {filters: 512, stride: 2, shortcut: [{conv2d: {filters: 512, kernel: 1, stride: 2, bias: false, name: down}}, {batch_norm: {name: down_norm}}]}
        - {filters: 512}
      layers:
        - residual:
            layers:
              - conv2d: {filters: $filters, stride: $stride, padding: 1, bias: false}
              - batch_norm
              - relu
              - conv2d: {filters: $filters, padding: 1, bias: false}
              - batch_norm
            shortcut: $shortcut
        - relu
  - global_avg_pool
  - dense
loss: cross_entropy
optimizer: {adamw: {lr: 0.0001}}
steps: 10
global_batch: 16
