name: patches
data: {format: idx, train: {images: images.idx.gz, labels: labels.idx}}
loss: cross_entropy
optimizer: adam
model:
  - {conv2d: {filters: 8, kernel: 3, stride: 3, name: m}}
  - {reshape: [8, -1]}
  - transpose
  - {class_token: {name: t}}
  - {patch_positions: {grid: 3, from: m, name: p}}
  - {add: {from: [t, p], name: x}}
  - {relative_bias: {heads: 2, name: b}}
  - {dot_product_attention: {heads: 2, dropout: 0.1, from: [x, x, x, b]}}
  - {sequence_pool: first}
  - dense
epochs: 2
global_batch: 12
lanes: 3
