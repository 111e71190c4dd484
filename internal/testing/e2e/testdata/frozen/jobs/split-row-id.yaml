version: "0.13"
resolved: true
name: split-row-id
data: {format: table, train: flats.csv, test: {fraction: 0.25}, target: sold, checksums: true, columns: {city: category, extras: list, listed: date, sold: category}, missing: mean, row_id: rent, splitter: 3}
model:
  - {dense: 24}
  - relu
  - {dense: 17}
  - tanh
  - dense
loss: cross_entropy
optimizer: {adam: {lr: 0.001}}
epochs: 2
global_batch: 12
lanes: 3
edition: 15
