name: auto-forecast
data: {format: series, train: sales.csv, target: units, time: day, by: shop, horizon: [1, 3], known: sale, refit: true, columns: {day: ignore, sale: number, shop: ignore, units: number}, missing: last, unknown: zero, test: {last: 13}, validation: {last: 13}, scaling: window, season: 7, window: 21, calendar: [weekday]}
model:
  - {slice: {end: 21, name: window}}
  - {slice: {axis: 1, end: 1}}
  - {transpose: {name: history}}
  - {slice: {axis: 1, name: season, start: 14}}
  - {slice: {axis: 1, end: 3, name: naive, start: 0}}
  - {slice: {axis: 1, from: window, start: 2}}
  - {dense: 32}
  - relu
  - {dense: {init: zeros, lr_factor: 1.0, units: 1}}
  - {transpose: {name: effect}}
  - {slice: {axis: 1, name: ahead, start: 18}}
  - {slice: {from: window, start: 19}}
  - {slice: {axis: 1, end: 2}}
  - flatten
  - {dense: 32}
  - relu
  - {dropout: 0.2}
  - {dense: {init: zeros, lr_factor: 0.3, units: 3}}
  - {reshape: {name: recent, shape: [1, 3]}}
  - {concat: {axis: 1, from: [history, effect], name: history_and_effect}}
  - {dense: {from: history_and_effect, init: zeros, lr_factor: 1.0, name: linear, units: 3}}
  - {add: {from: [naive, ahead, recent, linear]}}
  - transpose
  - {reshape: {name: paths, shape: [3, 1]}}
  - {scale: {bias: true, initial: 0, lr_factor: 3}}
  - {softplus: {name: width}}
  - {values: {name: normal, of: [-1.28, 0.0, 1.28, 0]}}
  - {multiply: {from: [width, normal], name: offsets}}
  - {add: {broadcast: true, from: [paths, offsets], name: distribution}}
  - {concat: {axis: 1, from: [paths, width]}}
  - {dense: {init: zeros, name: correction, units: 4}}
  - {add: {from: [distribution, correction]}}
epochs: 2
loss: {quantile: {mean: true, quantiles: [0.1, 0.5, 0.9]}}
calibrate: true
metrics:
  - rmse
  - mae
  - coverage
optimizer: {adamw: {lr: 0.003, weight_decay: 0.1}}
global_batch: 32
lanes: 4
schedule: {cosine: {max_warmup: 0.2, warmup: 0}}
early_stop: {patience: 3}
checkpoint: {every: 500}
