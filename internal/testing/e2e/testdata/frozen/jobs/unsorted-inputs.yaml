name: unsorted-inputs
data: {format: csv, columns: {city: category, listed: date, extras: list, sold: category}, train: flats.csv, target: rent, missing: mean, inputs: {z: [city, area], a: sold}}
optimizer: adam
loss: mse
model:
  - {concat: {from: [z, a]}}
  - dense
epochs: 2
global_batch: 12
lanes: 3
# lockstep: resolved with defaults 2
