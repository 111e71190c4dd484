name: unread-positions
data: {format: idx, train: {images: images.idx.gz, labels: labels.idx}}
loss: cross_entropy
optimizer: adam
precision: mixed
edition: 10
model:
  - {conv2d: {filters: 128, kernel: 2, stride: 2}}
  - {reshape: [128, -1]}
  - transpose
  - {class_token: {name: x}}
  - {dense: {units: 128, name: q}}
  - {dense: {units: 128, from: x, name: k}}
  - {dot_product_attention: {heads: 2, from: [q, k, x]}}
  - {dense: 128}
  - gelu
  - {sequence_pool: first}
  - dense
epochs: 2
global_batch: 12
lanes: 3
# lockstep: resolved with defaults 3
