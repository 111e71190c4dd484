name: auto-nested
data: {format: table, train: nested.jsonl, target: order.value, test: {fraction: 0.2}, columns: {customer.age: number, customer.home.city: category, customer.home.geo.at.lat: number, customer.since.day: date, customer.tags: list, customer.vip: category, items: category, order.value: number, order.vector: vector, seen: text, web.visits: number}, inputs: {categories: [customer.vip, customer.home.city, customer.tags, items], numbers: [customer.age, customer.home.geo.at.lat, customer.since.day, web.visits], text: [seen], vectors: [order.vector]}, missing: median, missing_indicator: true, normalise: quantile, unknown: zero, length: 256}
model:
  - {piecewise_linear: {bins: 4, dim: 8, from: numbers, name: numbers_vector}}
  - {embedding: {deviation: 0.01, dim: 32, from: text}}
  - {sequence_pool: {kind: mean, name: text_vector}}
  - {concat: {from: [categories, numbers_vector, text_vector, vectors]}}
  - {ensemble: 8}
  - {dense: 256}
  - relu
  - {dropout: 0.2}
  - {dense: 256}
  - relu
  - {dropout: 0.2}
  - ensemble_head
epochs: 2
loss: mse
metrics:
  - rmse
  - mae
  - r2
optimizer: {adamw: {lr: 0.005, weight_decay: 0.1}}
global_batch: 32
lanes: 4
schedule: {cosine: {max_warmup: 0.2, warmup: 0}}
checkpoint: {every: 500}
