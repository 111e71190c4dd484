name: recurrent
data: {format: csv, train: texts.csv, target: kind, columns: {text: text, kind: category, reply: ignore, score: ignore}, length: 8, test: {fraction: 0.25}}
loss: cross_entropy
optimizer: adam
model:
  - {embedding: 8}
  - {positions: sinusoidal}
  - {gru: {units: 8, bidirectional: true, state_init: orthogonal}}
  - {lstm: {units: 8, truncate: 3, output: last}}
  - dense
epochs: 2
global_batch: 12
lanes: 3
