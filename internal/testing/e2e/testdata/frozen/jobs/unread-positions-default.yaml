version: "0.9"
name: unread-positions-default
data: {format: table, train: texts.csv, test: {fraction: 0.25}, target: kind, columns: {kind: category, reply: ignore, score: ignore, text: text}}
model:
  - {embedding: 128}
  - {attention: 2}
  - {dense: 128}
  - gelu
  - {sequence_pool: first}
  - dense
loss: cross_entropy
optimizer: {adam: {lr: 0.001}}
epochs: 2
global_batch: 12
lanes: 3
precision: mixed
