name: operations
data: {format: idx, train: {images: images.idx.gz, labels: labels.idx}}
optimizer: adam
model:
  - flatten
  - {dense: 8}
  - {reshape: {shape: [2, 4], name: x}}
  - {parameter: {name: w}}
  - {subtract: {from: [x, w]}}
  - abs
  - {add: 1}
  - sqrt
  - log
  - {divide: 0.3}
  - {maximum: 0.1}
  - {minimum: {value: 0.6, name: m}}
  - {greater: {value: 0, from: x}}
  - {equal: 1}
  - {stop_gradient: {name: c}}
  - {where: {from: [c, m, x], name: y}}
  - {matmul: {from: [x, y], transposed: true}}
  - sin
  - cos
  - erf
  - {permute: [1, 0]}
  - {reduce: logsumexp}
  - {expand: {shape: [2, 4], name: e}}
  - {floor: {from: x, name: f}}
  - {multiply: {from: [e, f], name: p}}
  - {dot: {from: [p, y], name: d}}
  - {concat: {from: [p, d], axis: 1}}
  - flatten
  - dense
loss: {composed: {name: brier, like: cross_entropy, layers: [log_softmax, {exp: {name: p}}, {gather: {from: [p, target], name: q}}, {values: {of: 1, name: one}}, {subtract: {from: [one, q]}}, {pow: 2}]}}
epochs: 2
global_batch: 12
lanes: 3
