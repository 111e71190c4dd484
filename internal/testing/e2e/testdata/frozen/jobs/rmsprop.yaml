name: rmsprop
data: {format: csv, columns: {city: category, listed: date, extras: list, sold: category}, train: flats.csv, target: rent, missing: median, weight: area, test: {fraction: 0.2, time: listed}}
model:
  - {dense: 24}
  - relu
  - {dense: 17}
  - tanh
  - dense
loss: mae
optimizer: {rmsprop: {centred: true, momentum: 0.5}}
schedule: {linear: {warmup: 3}}
epochs: 2
global_batch: 12
lanes: 3
