name: activations
data: {format: table, train: numbers.npy, target: c1}
model:
  - {dense: 19}
  - {residual: [{dense: 19}, leaky_relu]}
  - {residual: [{dense: 19}, elu]}
  - {residual: [{dense: 19}, gelu]}
  - {residual: [{dense: 19}, gelu_tanh]}
  - {residual: [{dense: 19}, silu]}
  - {residual: [{dense: 19}, hard_swish]}
  - {residual: [{dense: 19}, clip]}
  - {residual: [{dense: 19}, identity]}
  - {residual: [{dense: 19}, softplus]}
  - {residual: [{dense: 19}, hard_sigmoid]}
  - {residual: [{dense: 19}, sigmoid]}
  - {residual: [{dense: 19}, softmax]}
  - {residual: [{dense: 19}, log_softmax]}
  - dense
loss: mse
optimizer: adam
epochs: 2
global_batch: 12
lanes: 3
