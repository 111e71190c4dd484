name: lstm
data: {format: text, train: text.txt, length: 128}
model: [{embedding: 128}, {lstm: 256}, dense]
loss: cross_entropy
optimizer: {adamw: {lr: 0.0001}}
steps: 10
global_batch: 16
