version: "0.13"
resolved: true
name: split-rounded
data: {format: table, train: flats.csv, test: {fraction: 0.25}, target: rent, checksums: true, columns: {city: category, extras: list, listed: date, sold: category}, missing: mean, rounded_copies: float32, splitter: 3}
model:
  - {dense: 24}
  - relu
  - {dense: 17}
  - tanh
  - dense
loss: mse
optimizer: {adam: {lr: 0.001}}
epochs: 2
global_batch: 12
lanes: 3
edition: 15
