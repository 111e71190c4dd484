# A transformer that is small enough for bochs.sh. Its data is the output of `seq -s ' ' 600`.
name: tiny
data: {format: text, train: numbers.txt, length: 32}
model:
  - embedding: {dim: 64}
  - positions
  - residual: [layer_norm, {attention: {heads: 2, causal: true}}]
  - residual: [layer_norm, {dense: 128}, relu, {dense: 64}]
  - layer_norm
  - dense
loss: cross_entropy
optimizer: adamw
epochs: 10
global_batch: 16
lanes: 1
