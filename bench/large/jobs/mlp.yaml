name: mlp
data: {format: csv, train: ratings.csv, target: rating, columns: {user: number, item: number}}
model: [{dense: 512}, relu, {dropout: 0.1}, {dense: 512}, relu, {dropout: 0.1}, {dense: 512}, relu, dense]
loss: mse
optimizer: {adamw: {lr: 0.0001}}
steps: 10
global_batch: 256
