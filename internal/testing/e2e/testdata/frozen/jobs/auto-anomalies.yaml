name: auto-anomalies
data: {format: table, train: flats.csv, columns: {age: number, area: number, city: category, extras: list, listed: date, rent: number, sold: category}, missing: median, missing_indicator: true, normalise: quantile_tails, unknown: zero}
model:
  - {dense: 64}
  - relu
  - {dense: 64}
  - relu
  - dense
recipe: {denoising_autoencoder: {mask: 0.3, noise: 0}}
epochs: 2
loss: huber
optimizer: {adamw: {lr: 0.01, weight_decay: 0.05}}
global_batch: 64
lanes: 4
schedule: {cosine: {max_warmup: 0.2, warmup: 0}}
checkpoint: {every: 500}
