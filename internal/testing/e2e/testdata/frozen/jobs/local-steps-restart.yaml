name: local-steps-restart
data: {format: text, train: text.txt, length: 8, test: {fraction: 0.25}}
loss: cross_entropy
metrics:
  - perplexity
epochs: 2
global_batch: 8
lanes: 4
optimizer: muon
local_steps: {steps: 4, optimizer_state: restart}
gradients: int4
model:
  - {embedding: 16}
  - positions
  - {repeat: {layers: [{residual: [layer_norm, {attention: {heads: 2, causal: true}}]}, {residual: [{dense: 16}, gelu, {dropout: 0.1}]}]}}
  - dense
