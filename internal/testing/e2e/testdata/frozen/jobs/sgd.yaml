name: sgd
data: {format: csv, columns: {city: category, listed: date, extras: list, sold: category}, train: flats.csv, target: rent, missing: mean, test: {fraction: 0.25}}
model:
  - {dense: 24}
  - relu
  - {dense: 17}
  - tanh
  - dense
loss: mse
schedule: {step: {gamma: 0.5}}
optimizer: {sgd: {lr: 0.1, momentum: 0.9, nesterov: true, weight_decay: 0.01, l1: 0.001, clip_norm: 1, clip_value: 0.2, max_norm: 0.6, ema: 0.8}}
epochs: 2
global_batch: 12
lanes: 3
