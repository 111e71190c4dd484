name: long-attention
data: {format: text, train: text.txt, length: 150, test: {fraction: 0.25}}
loss: cross_entropy
metrics:
  - perplexity
optimizer: adamw
steps: 3
global_batch: 2
lanes: 2
model:
  - {embedding: 16}
  - positions
  - {repeat: {layers: [{residual: [layer_norm, {attention: {heads: 2, causal: true}}]}, {residual: [{dense: 16}, gelu, {dropout: 0.1}]}]}}
  - dense
