version: "0.9"
name: planned-counters
data: {format: text, train: text.txt, test: {fraction: 0.25}, length: 8}
model:
  - {embedding: 16}
  - positions
  - {repeat: {layers: [{residual: [layer_norm, {attention: {causal: true, heads: 2}}]}, {residual: [{dense: 16}, gelu, {dropout: 0.1}]}]}}
  - dense
loss: cross_entropy
metrics:
  - perplexity
optimizer: {adagrad: {lr: 0.01, lr_decay: 0.01}}
epochs: 2
global_batch: 16
lanes: 2
scale: {machines: 6, network: 10Gbit, planned: 1}
