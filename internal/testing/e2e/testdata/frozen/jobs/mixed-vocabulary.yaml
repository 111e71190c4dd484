version: "0.13"
resolved: true
name: mixed-vocabulary
data: {format: text, train: many-words.txt, test: {fraction: 0.25}, length: 32, tokens: word}
model:
  - {embedding: 96}
  - {dense: 256}
  - gelu
  - {dense: 128}
  - layer_norm
  - dense
loss: cross_entropy
optimizer: {adam: {lr: 0.001}}
steps: 3
global_batch: 20
lanes: 2
precision: mixed
edition: 15
