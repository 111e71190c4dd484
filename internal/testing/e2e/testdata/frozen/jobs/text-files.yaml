version: "0.12"
name: text-files
data: {format: table, train: mail, test: {fraction: 0.25}, target: label, columns: {label: category, text: text}, inputs: {text: [text]}, length: 256, missing: median, missing_indicator: true, missing_words: "", normalise: quantile, splitter: 3, text_files: true, unknown: zero}
model:
  - {embedding: {name: text_words, from: text, deviation: 0.001, dim: 32}}
  - sequence_pool
  - {gaussian_noise: {name: text_vector, deviation: 0.11}}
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
  - {decay_factor: 10.0, epsilon: 0.00059, lr_factor: 15.0, match: text_words.weight}
schedule: {cosine: {max_warmup: 0.2}}
epochs: 2
global_batch: 12
lanes: 3
calibrate: true
