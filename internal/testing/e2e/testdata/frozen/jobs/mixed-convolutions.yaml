name: mixed-convolutions
data: {format: idx, train: {images: images.idx.gz, labels: labels.idx}}
loss: cross_entropy
optimizer: adam
precision: mixed
model:
  - {conv2d: {filters: 128, stride: 2}}
  - {conv2d: {filters: 128, kernel: 1, lr_factor: 0}}
  - relu
  - {conv2d: {filters: 128, kernel: 1}}
  - global_avg_pool
  - dense
epochs: 2
global_batch: 12
lanes: 3
