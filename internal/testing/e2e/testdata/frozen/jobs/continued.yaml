name: continued
data: {train: texts.csv, columns: {kind: category, reply: ignore, score: ignore, text: text}, format: csv, target: kind, length: 6, rules: 4, test: {fraction: 0.4}}
model:
  - {embedding: 4}
  - {lstm: {units: 4, output: last}}
  - {dense: {}}
start: {weights: words.safetensors, sha256: 780a301f4339e0ca22b07c88c7021ce545a6fb0677b8c2188c100dbf821b1a4c}
loss: cross_entropy
global_batch: 8
lanes: 2
optimizer: {adam: {lr: 0.02}}
epochs: 3
