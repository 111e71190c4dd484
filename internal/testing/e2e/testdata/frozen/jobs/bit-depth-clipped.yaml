name: bit-depth-clipped
model:
  - {flatten: {from: x}}
  - dense
loss: cross_entropy
optimizer: adam
data: {format: table, train: cells.csv, target: kind, columns: {file: image, kind: category}, inputs: {x: [file]}, image: {size: 4, bit_depth: 11}}
epochs: 2
global_batch: 12
lanes: 3
# lockstep: resolved with defaults 3
