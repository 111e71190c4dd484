version: "0.12"
name: int8-taps
data: {format: idx, train: {images: images.idx.gz, labels: labels.idx}}
model:
  - {conv2d: {filters: 64, same: true}}
  - {residual: [{conv2d: {filters: 64, same: true}}, batch_norm, relu]}
  - {conv2d: {filters: 64, lr_factor: 0.0}}
  - {conv2d: {filters: 256, padding: 1, stride: 2}}
  - {conv2d: {filters: 80, kernel: 1}}
  - global_avg_pool
  - dense
loss: cross_entropy
optimizer: {adam: {lr: 0.001}}
epochs: 2
global_batch: 12
lanes: 3
precision: mixed
