version: "0.9"
name: bit-depth-measured
data: {format: images, train: cells, bit_depth: 12, size: 4}
model:
  - flatten
  - dense
loss: cross_entropy
optimizer: {adam: {lr: 0.001}}
epochs: 2
global_batch: 12
lanes: 3
