name: json-by-id
data: {format: table, train: json/by-id.json, target: cost, rules: 6, test: {fraction: 0.2}, columns: {age: number, cost: number, size: number}, inputs: {numbers: [size, age]}, missing: median, missing_indicator: true, normalise: quantile, unknown: zero}
model:
  - {piecewise_linear: {bins: 4, dim: 8, from: numbers, name: numbers_vector}}
  - {ensemble: 8}
  - {dense: 256}
  - relu
  - {dropout: 0.2}
  - {dense: 256}
  - relu
  - {dropout: 0.2}
  - ensemble_head
epochs: 2
loss: mse
metrics:
  - rmse
  - mae
  - r2
optimizer: {adamw: {lr: 0.005, weight_decay: 0.1}}
global_batch: 32
lanes: 4
schedule: {cosine: {max_warmup: 0.2, warmup: 0}}
checkpoint: {every: 500}
# lockstep: resolved with defaults 3
