name: linear-attention
data: {format: csv, train: texts.csv, target: kind, columns: {text: text, kind: category, reply: ignore, score: ignore}, inputs: {x: text}, tokens: char}
loss: cross_entropy
optimizer: adam
model:
  - {embedding: {dim: 12, name: w}}
  - {token_types: {dim: 12, from: x, name: t}}
  - {add: {from: [w, t]}}
  - rms_norm
  - {causal_conv: {name: c}}
  - {dense: {units: 2, name: g}}
  - {gated_delta_rule: {heads: 2, from: [c, g, g]}}
  - {sequence_pool: max}
  - l2_norm
  - dense
epochs: 2
global_batch: 12
lanes: 3
