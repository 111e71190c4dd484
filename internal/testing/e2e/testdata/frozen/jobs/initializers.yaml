name: initializers
data: {format: table, train: numbers.npy, target: c1}
model:
  - {dense: {units: 5, init: he_normal}}
  - {dense: {units: 5, init: he_uniform}}
  - {dense: {units: 5, init: glorot_normal}}
  - {dense: {units: 5, init: glorot_uniform}}
  - {dense: {units: 5, init: lecun_normal}}
  - {dense: {units: 5, init: lecun_uniform}}
  - {dense: {units: 5, init: orthogonal}}
  - {dense: {units: 5, init: normal}}
  - {dense: {units: 5, init: zeros}}
  - dense
loss: mse
optimizer: adam
seed: 18446744073709551615
epochs: 2
global_batch: 12
lanes: 3
