name: resizing
data: {format: images, train: photos, size: [9, 12], grey: true, interpolation: bicubic, crop_pct: 0.8}
model:
  - flatten
  - dense
loss: cross_entropy
optimizer: sgd
epochs: 2
global_batch: 12
lanes: 3
