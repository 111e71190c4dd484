name: augmentation
data: {format: images, train: photos, size: 16, normalise: true, test: {fraction: 0.25}}
model:
  - flatten
  - dense
loss: {cross_entropy: {label_smoothing: 0.1}}
optimizer: sgd
augment:
  - {crop: {padding: 2, fill: reflect}}
  - resize_crop
  - flip
  - {rotation: 20}
  - erase
  - {noise: 0.1}
  - mixup
epochs: 2
global_batch: 12
lanes: 3
