version: "0.12"
name: whole-images
data: {format: images, train: photos, masks: "*mask*.png", size: [9, 12], stretch: true}
model:
  - flatten
  - dense
loss: cross_entropy
optimizer: {sgd: {lr: 0.01}}
epochs: 2
global_batch: 12
lanes: 3
