name: mixed
data: {format: text, train: text.txt, length: 32, test: {fraction: 0.25}}
loss: cross_entropy
metrics:
  - perplexity
epochs: 2
global_batch: 8
lanes: 4
optimizer: adamw
precision: mixed
steps: 4
model:
  - {embedding: 128}
  - positions
  - {repeat: {layers: [{residual: [layer_norm, {attention: {heads: 2, causal: true}}]}, {residual: [{dense: 128}, gelu, {dropout: 0.1}]}]}}
  - dense
