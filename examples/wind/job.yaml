# Predicts tomorrow's wind in Seattle from the weather of a week.
name: wind
seed: 1
data:
  format: series
  train: seattle-weather.csv
  test: {fraction: 0.2}
  target: wind
  time: date
  columns: {weather: category}
  window: 7
  horizon: 1
model:
  - gru: {units: 8, output: last}
  - dropout: 0.3
  - dense: {units: 1, name: wind}
loss: mse
optimizer: {adamw: {lr: 0.01, weight_decay: 0.1}}
schedule: cosine
epochs: 10
global_batch: 32
lanes: 8
metrics: [rmse]
