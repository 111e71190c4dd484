version: "0.13"
resolved: true
name: split-every-class
data: {format: table, train: flats.csv, validation: {fraction: 0.01}, test: {fraction: 0.25}, target: city, columns: {city: category, extras: list, listed: date, sold: category}, missing: mean, splitter: 3, unseen: {below: 0.6, every_class: true}}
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
