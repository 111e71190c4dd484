version: "0.9"
name: normal-layers
data: {format: idx, train: {images: images.idx.gz, labels: labels.idx}}
model:
  - flatten
  - {repeat: {stages: [{units: 8}], layers: [{dense: "$units"}, dropout]}}
  - dense
loss: cross_entropy
optimizer: {adam: {lr: 0.001}}
epochs: 2
global_batch: 12
lanes: 3
