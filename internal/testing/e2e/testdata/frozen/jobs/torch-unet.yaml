name: torch-unet
epochs: 10
global_batch: 12
data: {format: arrays, train: modules/unet/train, target: y, inputs: [x], classes: 3}
start: {weights: modules/unet/start.safetensors, sha256: e48f742ea3ca0e2239901e1dda484fb416e4547987e46e766858b1cbffb38f08}
optimizer: {sgd: {lr: 0.05, weight_decay: 0.0, momentum: 0.9, nesterov: false}}
groups:
  - {match: ["constant:.*"], lr_factor: 0.0, decay_factor: 1}
model:
  - {conv2d: {from: [x], filters: 4, groups: 1, bias: false, kernel: 3, stride: 1, padding: 1, dilation: 1, tensors: {weight: down.0.0.weight}}}
  - {batch_norm: {epsilon: 1e-05, momentum: 0.1, over: batch, tensors: {running_mean: down.0.1.running_mean, running_var: down.0.1.running_var, weight: down.0.1.weight, bias: down.0.1.bias}}}
  - {relu: {name: relu_1}}
  - {reshape: {name: reshape_1, shape: [4, 120]}}
  - {max_pool: {from: [relu_1], size: [2, 2], stride: [2, 2], padding: [0, 0], ceil_mode: false}}
  - {conv2d: {filters: 8, groups: 1, bias: false, kernel: 3, stride: 1, padding: 1, dilation: 1, tensors: {weight: down.1.0.weight}}}
  - {batch_norm: {epsilon: 1e-05, momentum: 0.1, over: batch, tensors: {running_mean: down.1.1.running_mean, running_var: down.1.1.running_var, weight: down.1.1.weight, bias: down.1.1.bias}}}
  - {relu: {name: relu_2}}
  - {reshape: {name: reshape_2, shape: [8, 30]}}
  - {max_pool: {from: [relu_2], size: [2, 2], stride: [2, 2], padding: [0, 0], ceil_mode: false}}
  - {conv2d: {filters: 8, groups: 1, bias: false, kernel: 3, stride: 1, padding: 1, dilation: 1, tensors: {weight: down.2.0.weight}}}
  - {batch_norm: {epsilon: 1e-05, momentum: 0.1, over: batch, tensors: {running_mean: down.2.1.running_mean, running_var: down.2.1.running_var, weight: down.2.1.weight, bias: down.2.1.bias}}}
  - {relu: {}}
  - {permute: {order: [0, 2, 1]}}
  - {reshape: {shape: [16, 3]}}
  - {dense: {units: 6, bias: false, tensors: {weight: "constant:51597466478f618d"}}}
  - {reshape: {shape: [8, 2, 6]}}
  - {permute: {order: [0, 2, 1]}}
  - {reshape: {shape: [48, 2]}}
  - {dense: {units: 5, bias: false, tensors: {weight: "constant:7e18b505b42ba3f0"}}}
  - {reshape: {name: reshape_6, shape: [8, 30]}}
  - {concat: {from: [reshape_2, reshape_6], axis: 0}}
  - {reshape: {shape: [16, 6, 5]}}
  - {conv2d: {filters: 4, groups: 1, bias: false, kernel: 3, stride: 1, padding: 1, dilation: 1, tensors: {weight: up.0.0.weight}}}
  - {batch_norm: {epsilon: 1e-05, momentum: 0.1, over: batch, tensors: {running_mean: up.0.1.running_mean, running_var: up.0.1.running_var, weight: up.0.1.weight, bias: up.0.1.bias}}}
  - {relu: {}}
  - {permute: {order: [0, 2, 1]}}
  - {reshape: {shape: [20, 6]}}
  - {dense: {units: 12, bias: false, tensors: {weight: "constant:89c813fd214dec22"}}}
  - {reshape: {shape: [4, 5, 12]}}
  - {permute: {order: [0, 2, 1]}}
  - {reshape: {shape: [48, 5]}}
  - {dense: {units: 10, bias: false, tensors: {weight: "constant:6f72e222d26ce380"}}}
  - {reshape: {name: reshape_11, shape: [4, 120]}}
  - {concat: {from: [reshape_1, reshape_11], axis: 0}}
  - {reshape: {shape: [8, 12, 10]}}
  - {conv2d: {filters: 4, groups: 1, bias: false, kernel: 3, stride: 1, padding: 1, dilation: 1, tensors: {weight: up.1.0.weight}}}
  - {batch_norm: {epsilon: 1e-05, momentum: 0.1, over: batch, tensors: {running_mean: up.1.1.running_mean, running_var: up.1.1.running_var, weight: up.1.1.weight, bias: up.1.1.bias}}}
  - {relu: {}}
  - {conv2d: {filters: 3, groups: 1, bias: true, kernel: 1, stride: 1, padding: 0, dilation: 1, tensors: {weight: head.weight, bias: head.bias}}}
  - {reshape: {shape: [3, 120]}}
  - {transpose: {}}
  - {reshape: {shape: [12, 10, 3]}}
loss: {cross_entropy: {class_weights: [1.0, 2.0, 0.5]}}
metrics:
  - accuracy
