version: "0.10"
name: planned-speeds
data: {format: text, train: text.txt, test: {fraction: 0.25}, length: 8}
model:
  - {embedding: 16}
  - positions
  - {repeat: {layers: [{residual: [layer_norm, {attention: {causal: true, heads: 2}}]}, {residual: [{dense: 16}, gelu, {dropout: 0.1}]}]}}
  - dense
loss: cross_entropy
metrics:
  - perplexity
optimizer: {adam: {lr: 0.001}}
epochs: 2
global_batch: 32
lanes: 8
scale: {machines: 3, network: 10Gbit, planned: 1}
