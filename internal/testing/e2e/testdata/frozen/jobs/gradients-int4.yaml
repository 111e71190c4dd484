name: gradients-int4
data: {format: text, train: text.txt, length: 8, test: {fraction: 0.25}}
loss: cross_entropy
metrics:
  - perplexity
epochs: 2
global_batch: 8
lanes: 4
optimizer: {muon: {beta1: 0.8, beta2: 0.95, lr: 0.02, momentum: 0.8}}
gradients: int4
model:
  - {embedding: 16}
  - positions
  - {repeat: {layers: [{residual: [layer_norm, {attention: {heads: 2, causal: true}}]}, {residual: [{dense: 16}, gelu, {dropout: 0.1}]}]}}
  - dense
schedule: {cosine: {hold: 0.6, warmup: 0}}
