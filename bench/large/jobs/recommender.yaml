name: recommender
data: {format: csv, train: ratings.csv, target: rating, columns: {user: id, item: id}}
model:
  - embedding: {dim: 64, column: 0, from: input, name: user}
  - embedding: {dim: 64, column: 1, from: input, name: item}
  - dot: {from: [user, item]}
loss: mse
optimizer: {adamw: {lr: 0.0001}}
steps: 10
global_batch: 1024
