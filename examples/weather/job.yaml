# Predicts the highest temperature in Seattle on each of the next three days, with an interval, from the weather of two weeks.
name: weather
seed: 1
data:
  format: series
  train: seattle-weather.csv
  test: {fraction: 0.2}
  target: temp_max
  time: date
  columns: {weather: category}
  window: 14
  horizon: [1, 3]
  calendar: month
model:
  - gru: {units: 32, output: last}
  - dropout: 0.3
  - dense: {name: temp_max}
loss: {quantile: [0.1, 0.5, 0.9]}
optimizer: {adamw: {lr: 0.003, weight_decay: 0.1}}
schedule: cosine
epochs: 30
global_batch: 32
lanes: 8
metrics: [rmse, coverage]
