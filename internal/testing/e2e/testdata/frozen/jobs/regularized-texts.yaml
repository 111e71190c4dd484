version: "0.9"
name: regularized-texts
data: {format: table, train: texts.csv, test: {fraction: 0.2, stratify: true}, target: kind, columns: {kind: category, reply: ignore, score: ignore, text: text}, inputs: {text: [text]}, length: 256, missing: median, missing_indicator: true, normalise: quantile, unknown: zero}
model:
  - {embedding: {name: text_words, from: text, deviation: 0.001, dim: 32}}
  - sequence_pool
  - {gaussian_noise: {name: text_vector, deviation: 0.15}}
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
optimizer: {adamw: {lr: 0.005, weight_decay: 0.1}}
groups:
  - {decay_factor: 10.0, epsilon: 0.0017, lr_factor: 15.0, match: text_words.weight}
schedule: {cosine: {max_warmup: 0.2}}
epochs: 2
global_batch: 32
lanes: 4
calibrate: true
checkpoint: {every: 500}
