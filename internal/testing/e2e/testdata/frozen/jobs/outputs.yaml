name: outputs
data: {format: csv, columns: {city: category, listed: date, extras: list, sold: category}, train: flats.csv, target: [rent, city], missing: mean, rules: 4}
optimizer: adamw
schedule: {constant: {warmup: 4}}
model:
  - {dense: {units: 9, name: body}}
  - {dense: {name: rent, from: body}}
  - {dense: {name: city, from: body}}
outputs:
  - {from: rent, target: rent, loss: mse, weight: 0.3}
  - {from: city, target: city, loss: {cross_entropy: {class_weights: [1, 2, 3]}}}
epochs: 2
global_batch: 12
lanes: 3
