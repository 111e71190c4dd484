name: recommender
data: {format: csv, train: ratings.csv, target: rating, columns: {user: id, item: id}, inputs: {user: [user], item: [item]}}
model:
  - embedding: {dim: 64, column: 0, from: user, name: user_vector}
  - embedding: {dim: 64, column: 0, from: item, name: item_vector}
  - dot: {from: [user_vector, item_vector]}
loss: mse
optimizer: {adamw: {lr: 0.0001}}
steps: 10
global_batch: 1024
