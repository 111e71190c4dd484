name: torch-encoder
epochs: 10
global_batch: 12
data: {format: arrays, train: modules/encoder/train, target: y, inputs: [x1, x2], tokens: {x1: 20}, classes: 3}
start: {weights: modules/encoder/start.safetensors, sha256: 911650cc720aa8099057508f99fc06d727b5bb8105a31acb334066fbd3d83c23}
optimizer: {sgd: {lr: 0.05, weight_decay: 0.0, momentum: 0.9, nesterov: true}}
model:
  - {to_numbers: {from: [x1]}}
  - {equal: {value: 0.0}}
  - {reshape: {name: reshape_1, shape: [7, 1]}}
  - {embedding: {name: embedding_1, from: [x1], dim: 16, tokens: 20, tensors: {weight: tokens.weight}}}
  - {stop_gradient: {name: stop_gradient_1}}
  - {where: {name: where_1, from: [reshape_1, stop_gradient_1, embedding_1]}}
  - {dense: {name: dense_1, units: 48, bias: true, tensors: {weight: encoder.layers.0.self_attn.in_proj_weight, bias: encoder.layers.0.self_attn.in_proj_bias}}}
  - {values: {from: [x1], of: [-3.4028234663852886e+38]}}
  - {multiply: {name: multiply_1, value: 2}}
  - {values: {from: [x1], of: [0.0]}}
  - {reshape: {shape: [1, 1]}}
  - {reshape: {name: reshape_3, shape: [1]}}
  - {where: {name: where_2, from: [x2, multiply_1, reshape_3]}}
  - {reshape: {name: reshape_4, shape: [1, 1, 7]}}
  - {dot_product_attention: {from: [dense_1, reshape_4], heads: 2, kv_heads: 2, causal: false, scale: 0.35355339059327373, dropout: 0, mask: true}}
  - {dense: {name: dense_2, units: 16, bias: true, tensors: {weight: encoder.layers.0.self_attn.out_proj.weight, bias: encoder.layers.0.self_attn.out_proj.bias}}}
  - {add: {from: [where_1, dense_2]}}
  - {layer_norm: {name: layer_norm_1, epsilon: 1e-05, bias: true, tensors: {weight: encoder.layers.0.norm1.weight, bias: encoder.layers.0.norm1.bias}}}
  - {dense: {units: 32, bias: true, tensors: {weight: encoder.layers.0.linear1.weight, bias: encoder.layers.0.linear1.bias}}}
  - {relu: {}}
  - {dense: {name: dense_4, units: 16, bias: true, tensors: {weight: encoder.layers.0.linear2.weight, bias: encoder.layers.0.linear2.bias}}}
  - {add: {from: [layer_norm_1, dense_4]}}
  - {layer_norm: {name: layer_norm_2, epsilon: 1e-05, bias: true, tensors: {weight: encoder.layers.0.norm2.weight, bias: encoder.layers.0.norm2.bias}}}
  - {dense: {name: dense_5, units: 48, bias: true, tensors: {weight: encoder.layers.1.self_attn.in_proj_weight, bias: encoder.layers.1.self_attn.in_proj_bias}}}
  - {reshape: {name: reshape_5, from: [where_2], shape: [1, 1, 7]}}
  - {dot_product_attention: {from: [dense_5, reshape_5], heads: 2, kv_heads: 2, causal: false, scale: 0.35355339059327373, dropout: 0, mask: true}}
  - {dense: {name: dense_6, units: 16, bias: true, tensors: {weight: encoder.layers.1.self_attn.out_proj.weight, bias: encoder.layers.1.self_attn.out_proj.bias}}}
  - {add: {from: [layer_norm_2, dense_6]}}
  - {layer_norm: {name: layer_norm_3, epsilon: 1e-05, bias: true, tensors: {weight: encoder.layers.1.norm1.weight, bias: encoder.layers.1.norm1.bias}}}
  - {dense: {units: 32, bias: true, tensors: {weight: encoder.layers.1.linear1.weight, bias: encoder.layers.1.linear1.bias}}}
  - {relu: {}}
  - {dense: {name: dense_8, units: 16, bias: true, tensors: {weight: encoder.layers.1.linear2.weight, bias: encoder.layers.1.linear2.bias}}}
  - {add: {from: [layer_norm_3, dense_8]}}
  - {layer_norm: {name: layer_norm_4, epsilon: 1e-05, bias: true, tensors: {weight: encoder.layers.1.norm2.weight, bias: encoder.layers.1.norm2.bias}}}
  - {equal: {name: equal_2, from: [x2], value: 0.0}}
  - {reshape: {name: reshape_6, shape: [7, 1]}}
  - {multiply: {from: [layer_norm_4, reshape_6]}}
  - {reshape: {shape: [1, 7, 16]}}
  - {reduce: {kind: sum, axis: 1}}
  - {reshape: {name: reshape_8, shape: [16]}}
  - {reshape: {from: [equal_2], shape: [1, 7, 1]}}
  - {reduce: {kind: sum, axis: 1}}
  - {reshape: {name: reshape_10, shape: [1]}}
  - {divide: {from: [reshape_8, reshape_10]}}
  - {dense: {units: 3, bias: true, tensors: {weight: head.weight, bias: head.bias}}}
loss: {cross_entropy: {label_smoothing: 0.1}}
metrics:
  - accuracy
