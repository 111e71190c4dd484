name: densenet121
data: {format: images, train: photos, size: 224, stretch: false}
model:
  - conv2d: {filters: 64, kernel: 7, stride: 2, padding: 3, bias: false}
  - batch_norm
  - relu
  - max_pool: {size: 3, stride: 2, padding: 1}
  - repeat:
      times: 6
      layers: [
        {identity: {name: old}}, batch_norm, relu, {conv2d: {filters: 128, kernel: 1, bias: false}},
        batch_norm, relu, {conv2d: {filters: 32, padding: 1, bias: false, name: new}}, {concat: {from: [old, new]}}]
  - batch_norm
  - relu
  - conv2d: {filters: 128, kernel: 1, bias: false}
  - avg_pool
  - repeat:
      times: 12
      layers: [
        {identity: {name: old}}, batch_norm, relu, {conv2d: {filters: 128, kernel: 1, bias: false}},
        batch_norm, relu, {conv2d: {filters: 32, padding: 1, bias: false, name: new}}, {concat: {from: [old, new]}}]
  - batch_norm
  - relu
  - conv2d: {filters: 256, kernel: 1, bias: false}
  - avg_pool
  - repeat:
      times: 24
      layers: [
        {identity: {name: old}}, batch_norm, relu, {conv2d: {filters: 128, kernel: 1, bias: false}},
        batch_norm, relu, {conv2d: {filters: 32, padding: 1, bias: false, name: new}}, {concat: {from: [old, new]}}]
  - batch_norm
  - relu
  - conv2d: {filters: 512, kernel: 1, bias: false}
  - avg_pool
  - repeat:
      times: 16
      layers: [
        {identity: {name: old}}, batch_norm, relu, {conv2d: {filters: 128, kernel: 1, bias: false}},
        batch_norm, relu, {conv2d: {filters: 32, padding: 1, bias: false, name: new}}, {concat: {from: [old, new]}}]
  - batch_norm
  - relu
  - global_avg_pool
  - dense
loss: cross_entropy
optimizer: {adamw: {lr: 0.0001}}
steps: 10
global_batch: 16
