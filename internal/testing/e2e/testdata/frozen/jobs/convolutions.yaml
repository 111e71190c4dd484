name: convolutions
data: {format: idx, train: {images: images.idx.gz, labels: labels.idx}, normalise: true, test: {fraction: 0.25}}
loss: cross_entropy
optimizer: {muon: {beta1: 0.8, beta2: 0.95, lr: 0.02, momentum: 0.8}}
model:
  - {conv2d: {filters: 32, same: true}}
  - batch_norm
  - relu
  - {conv2d: {filters: 32, padding: 1}}
  - {conv2d: {filters: 32, groups: 32, kernel: 5, same: true}}
  - {conv2d: {filters: 16, kernel: 1}}
  - max_pool
  - {conv2d: {filters: 8, groups: 2, dilation: 2, padding: 2}}
  - channel_shuffle
  - {group_norm: 2}
  - {spatial_dropout: 0.2}
  - upsample
  - {pad: {before: 1, axis: 1}}
  - {slice: {axis: 1, end: 8}}
  - {avg_pool: {size: 3, stride: 2, padding: 1}}
  - scale
  - global_avg_pool
  - dense
epochs: 2
global_batch: 12
lanes: 3
schedule: {cosine: {hold: 0.6, warmup: 0}}
