# Predicts how many stars a user gives a film, with a factorization with biases.
name: ratings
seed: 1
data:
  format: csv
  train: ratings.csv
  test: {fraction: 0.1, seed: 1}
  target: rating
  columns: {userId: id, movieId: id, timestamp: ignore}
  unknown: zero
model:
  - embedding: {dim: 32, column: 0, deviation: 0.1, from: input, name: user}
  - embedding: {dim: 32, column: 1, deviation: 0.1, from: input, name: film}
  - dot: {from: [user, film], name: taste}
  # The biases: how generous the user is, and how good the film is.
  - embedding: {dim: 1, column: 0, deviation: 0.01, from: input, name: user_bias}
  - embedding: {dim: 1, column: 1, deviation: 0.01, from: input, name: film_bias}
  - add: {from: [taste, user_bias, film_bias], name: stars}
loss: mse
optimizer: {adam: {lr: 0.005, weight_decay: 0.0003}}
schedule: cosine
epochs: 10
global_batch: 256
lanes: 8
metrics: [rmse]
