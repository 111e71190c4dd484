version: "0.9"
name: preshuffled-table
data: {format: table, train: tickets.csv, validation: {fraction: 0.1, stratify: true}, test: {fraction: 0.2, stratify: true}, target: queue, columns: {file: ignore, hours: number, note: text, queue: category}, inputs: {numbers: [hours], text: [note]}, length: 256, missing: median, missing_indicator: true, normalise: quantile, refit: true, unknown: zero}
model:
  - {piecewise_linear: {name: numbers_vector, from: numbers, bins: 4}}
  - {embedding: {from: text, deviation: 0.01, dim: 32}}
  - {sequence_pool: {name: text_vector}}
  - {concat: {from: [numbers_vector, text_vector]}}
  - ensemble
  - {dense: 256}
  - relu
  - {dropout: 0.2}
  - {dense: 256}
  - relu
  - {dropout: 0.2}
  - ensemble_head
loss: cross_entropy
metrics:
  - accuracy
  - f1
optimizer: {adamw: {ema: 0.79, lr: 0.005, weight_decay: 0.1}}
schedule: {cosine: {max_warmup: 0.2, warmup: 2}}
epochs: 2
early_stop: {}
global_batch: 12
lanes: 3
checkpoint: {every: 500}
preshuffle: true
