name: auto-recommend
data: {format: interactions, train: ratings.csv, user: user, item: item, rating: stars, time: day, test: {fraction: 0.2}, min_rating: 3.0, stride: 1}
model:
  - {embedding: {deviation: 0.02, dim: 128, from: items, name: vectors}}
  - {sequence_pool: {name: taste}}
  - {embedding: {dim: 128, from: recent, tie: vectors}}
  - sequence_pool
  - {scale: {initial: 0.3, name: lately}}
  - {add: {from: [taste, lately]}}
  - layer_norm
  - {dropout: 0.5}
  - {dense: {name: scores, tie: vectors}}
epochs: 2
loss: {multinomial: {exclude: owned}}
metrics:
  - recall_at_10
  - ndcg_at_10
optimizer: {adamw: {lr: 0.007, weight_decay: 1}}
global_batch: 74
lanes: 4
schedule: {cosine: {max_warmup: 0.2, warmup: 0}}
checkpoint: {every: 500}
