version: "0.13"
resolved: true
name: mean-weights
data: {format: table, train: flats.csv, validation: {fraction: 0.2}, test: {fraction: 0.25}, target: sold, columns: {city: category, extras: list, listed: date, sold: category}, missing: mean, splitter: 3, weight: rent}
model:
  - {dense: 24}
  - batch_norm
  - relu
  - dense
loss: {cross_entropy: {class_weights: {"no": 1.531929655641142, "yes": 0.742264575529302}}}
optimizer: {adam: {ema: 0.5, lr: 0.001}}
epochs: 2
global_batch: 12
lanes: 3
batch_norm_window: 0.05
mean_weights: 1127.0
