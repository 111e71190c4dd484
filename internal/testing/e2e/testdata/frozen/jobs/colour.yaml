name: colour
data: {format: images, train: photos, size: 16}
model:
  - flatten
  - dense
loss: cross_entropy
optimizer: sgd
augment:
  - {colour: {brightness: 0.2, contrast: 0.2, saturation: 0.2}}
epochs: 2
global_batch: 12
lanes: 3
# lockstep: resolved with defaults 2
