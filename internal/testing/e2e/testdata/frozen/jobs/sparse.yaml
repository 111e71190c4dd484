name: sparse
data: {format: arrays, train: arrays.npz, inputs: [ids, length], target: y, tokens: {ids: 9000}, lengths: {length: 6}}
loss: mse
optimizer: {adam: {lazy: true}}
model:
  - {embedding: {dim: 32, from: ids, name: e}}
  - {pack: {from: [length, e]}}
  - {attention: {heads: 2, name: a}}
  - {unpack: {from: [length, a]}}
  - flatten
  - dense
shuffle: none
draws: 2
drop_last: true
epochs: 2
global_batch: 12
lanes: 3
