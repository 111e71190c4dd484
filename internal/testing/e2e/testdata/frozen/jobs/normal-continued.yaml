version: "0.9"
name: normal-continued
data: {format: table, train: texts.csv, test: {fraction: 0.4}, target: kind, columns: {kind: category, reply: ignore, score: ignore, text: text}, length: 6, rules: 4}
start: {weights: words.safetensors, sha256: 780a301f4339e0ca22b07c88c7021ce545a6fb0677b8c2188c100dbf821b1a4c}
model:
  - {embedding: 4}
  - {lstm: {output: last, units: 4}}
  - dense
loss: cross_entropy
optimizer: {adam: {lr: 0.02}}
epochs: 3
global_batch: 8
lanes: 2
