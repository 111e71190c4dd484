version: "0.12"
name: mixed-by-default
data: {format: text, train: text.txt, test: {fraction: 0.25}, length: 32}
model:
  - {embedding: 384}
  - positions
  - {repeat: {layers: [{residual: [layer_norm, {attention: {causal: true, heads: 2}}]}, {residual: [{dense: 384}, gelu, {dropout: 0.1}]}]}}
  - dense
loss: cross_entropy
metrics:
  - perplexity
optimizer: {adamw: {lr: 0.001}}
epochs: 2
steps: 2
global_batch: 8
lanes: 4
precision: mixed
