name: ids
data: {format: csv, train: ratings.csv, target: stars, columns: {user: id, item: id, day: ignore}}
loss: mse
optimizer: sgd
model:
  - {embedding: 4}
  - {flatten: {name: e}}
  - {to_numbers: {from: input}}
  - {divide: {value: 30, name: n}}
  - {concat: {from: [e, n]}}
  - dense
epochs: 2
global_batch: 12
lanes: 3
