name: planned
data: {format: text, train: text.txt, length: 8, test: {fraction: 0.25}}
loss: cross_entropy
metrics:
  - perplexity
optimizer: adamw
epochs: 2
global_batch: 16
lanes: 2
scale: {machines: 4, network: 100Mbit, planned: 1}
model:
  - {embedding: 16}
  - positions
  - {repeat: {layers: [{residual: [layer_norm, {attention: {heads: 2, causal: true}}]}, {residual: [{dense: 16}, gelu, {dropout: 0.1}]}]}}
  - dense
