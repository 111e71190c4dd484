# A U-Net. Its output is averaged over the pixels, so that it can learn the classes of the photos.
name: unet
data: {format: images, train: photos, size: 224, stretch: false}
model:
  - conv2d: {filters: 64, padding: 1, bias: false}
  - batch_norm
  - relu
  - conv2d: {filters: 64, padding: 1, bias: false}
  - batch_norm
  - relu: {name: skip64}
  - max_pool
  - conv2d: {filters: 128, padding: 1, bias: false}
  - batch_norm
  - relu
  - conv2d: {filters: 128, padding: 1, bias: false}
  - batch_norm
  - relu: {name: skip128}
  - max_pool
  - conv2d: {filters: 256, padding: 1, bias: false}
  - batch_norm
  - relu
  - conv2d: {filters: 256, padding: 1, bias: false}
  - batch_norm
  - relu: {name: skip256}
  - max_pool
  - conv2d: {filters: 512, padding: 1, bias: false}
  - batch_norm
  - relu
  - conv2d: {filters: 512, padding: 1, bias: false}
  - batch_norm
  - relu
  - conv_transpose2d: {filters: 256, kernel: 2, padding: 0, name: up256}
  - concat: {from: [skip256, up256]}
  - conv2d: {filters: 256, padding: 1, bias: false}
  - batch_norm
  - relu
  - conv2d: {filters: 256, padding: 1, bias: false}
  - batch_norm
  - relu
  - conv_transpose2d: {filters: 128, kernel: 2, padding: 0, name: up128}
  - concat: {from: [skip128, up128]}
  - conv2d: {filters: 128, padding: 1, bias: false}
  - batch_norm
  - relu
  - conv2d: {filters: 128, padding: 1, bias: false}
  - batch_norm
  - relu
  - conv_transpose2d: {filters: 64, kernel: 2, padding: 0, name: up64}
  - concat: {from: [skip64, up64]}
  - conv2d: {filters: 64, padding: 1, bias: false}
  - batch_norm
  - relu
  - conv2d: {filters: 64, padding: 1, bias: false}
  - batch_norm
  - relu
  - global_avg_pool
  - dense
loss: cross_entropy
optimizer: {adamw: {lr: 0.0001}}
steps: 10
global_batch: 2
lanes: 2
