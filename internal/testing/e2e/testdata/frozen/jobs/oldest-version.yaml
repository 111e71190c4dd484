name: oldest-version
data: {format: table, train: tickets.csv, target: queue, rules: 4, test: {fraction: 0.2, stratify: true}, validation: {fraction: 0.1}, columns: {file: text, hours: number, note: text, queue: category}, inputs: {numbers: [hours], text: [note], text_2: [file]}, missing: median, missing_indicator: true, normalise: quantile, unknown: zero, length: 256}
epochs: 2
loss: cross_entropy
metrics:
  - accuracy
  - f1
model:
  - {piecewise_linear: {bins: 4, dim: 8, from: numbers, name: numbers_vector}}
  - {embedding: {deviation: 0.01, dim: 32, from: text}}
  - {sequence_pool: {kind: mean, name: text_vector}}
  - {embedding: {deviation: 0.01, dim: 32, from: text_2}}
  - {sequence_pool: {kind: mean, name: text_2_vector}}
  - {concat: {from: [numbers_vector, text_vector, text_2_vector]}}
  - {ensemble: 8}
  - {dense: 256}
  - relu
  - {dropout: 0.2}
  - {dense: 256}
  - relu
  - {dropout: 0.2}
  - ensemble_head
optimizer: {adamw: {lr: 0.005, weight_decay: 0.1}}
global_batch: 32
lanes: 4
schedule: {cosine: {max_warmup: 0.2, warmup: 0}}
early_stop: {patience: 3}
checkpoint: {every: 500}
# lockstep: resolved with defaults 1
