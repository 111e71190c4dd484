name: "visiontransformer"
epochs: 10
global_batch: 12
data: {"format": "arrays", "train": "train", "target": "y", "inputs": ["x"], "classes": 4}
start: {"weights": "start.safetensors"}
optimizer: {"sgd": {"lr": 0.01, "weight_decay": 0.01, "momentum": 0.9, "nesterov": false}}
model:
  - {"parameter": {"from": ["x"], "shape": [1, 1, 12], "tensors": {"weight": "cls_token"}}}
  - {"reshape": {"name": "reshape_1", "shape": [1, 12]}}
  - {"conv2d": {"from": ["x"], "filters": 12, "groups": 1, "bias": true, "kernel": 8, "stride": 8, "padding": 0, "dilation": 1, "tensors": {"weight": "patch_embed.proj.weight", "bias": "patch_embed.proj.bias"}}}
  - {"reshape": {"shape": [12, 16]}}
  - {"transpose": {"name": "transpose_1"}}
  - {"concat": {"name": "concat_1", "from": ["reshape_1", "transpose_1"], "axis": 0}}
  - {"parameter": {"from": ["x"], "shape": [1, 17, 12], "tensors": {"weight": "pos_embed"}}}
  - {"reshape": {"name": "reshape_3", "shape": [17, 12]}}
  - {"add": {"name": "add_1", "from": ["concat_1", "reshape_3"]}}
  - {"layer_norm": {"epsilon": 1e-06, "bias": true, "tensors": {"weight": "blocks.0.norm1.weight", "bias": "blocks.0.norm1.bias"}}}
  - {"dense": {"units": 36, "bias": true, "tensors": {"weight": "blocks.0.attn.qkv.weight", "bias": "blocks.0.attn.qkv.bias"}}}
  - {"dot_product_attention": {"heads": 3, "kv_heads": 3, "causal": false, "scale": 0.5, "dropout": 0, "mask": false}}
  - {"dense": {"name": "dense_2", "units": 12, "bias": true, "tensors": {"weight": "blocks.0.attn.proj.weight", "bias": "blocks.0.attn.proj.bias"}}}
  - {"add": {"name": "add_2", "from": ["add_1", "dense_2"]}}
  - {"layer_norm": {"epsilon": 1e-06, "bias": true, "tensors": {"weight": "blocks.0.norm2.weight", "bias": "blocks.0.norm2.bias"}}}
  - {"dense": {"units": 48, "bias": true, "tensors": {"weight": "blocks.0.mlp.fc1.weight", "bias": "blocks.0.mlp.fc1.bias"}}}
  - {"gelu": {}}
  - {"dense": {"name": "dense_4", "units": 12, "bias": true, "tensors": {"weight": "blocks.0.mlp.fc2.weight", "bias": "blocks.0.mlp.fc2.bias"}}}
  - {"add": {"name": "add_3", "from": ["add_2", "dense_4"]}}
  - {"layer_norm": {"epsilon": 1e-06, "bias": true, "tensors": {"weight": "blocks.1.norm1.weight", "bias": "blocks.1.norm1.bias"}}}
  - {"dense": {"units": 36, "bias": true, "tensors": {"weight": "blocks.1.attn.qkv.weight", "bias": "blocks.1.attn.qkv.bias"}}}
  - {"dot_product_attention": {"heads": 3, "kv_heads": 3, "causal": false, "scale": 0.5, "dropout": 0, "mask": false}}
  - {"dense": {"name": "dense_6", "units": 12, "bias": true, "tensors": {"weight": "blocks.1.attn.proj.weight", "bias": "blocks.1.attn.proj.bias"}}}
  - {"add": {"name": "add_4", "from": ["add_3", "dense_6"]}}
  - {"layer_norm": {"epsilon": 1e-06, "bias": true, "tensors": {"weight": "blocks.1.norm2.weight", "bias": "blocks.1.norm2.bias"}}}
  - {"dense": {"units": 48, "bias": true, "tensors": {"weight": "blocks.1.mlp.fc1.weight", "bias": "blocks.1.mlp.fc1.bias"}}}
  - {"gelu": {}}
  - {"dense": {"name": "dense_8", "units": 12, "bias": true, "tensors": {"weight": "blocks.1.mlp.fc2.weight", "bias": "blocks.1.mlp.fc2.bias"}}}
  - {"add": {"from": ["add_4", "dense_8"]}}
  - {"layer_norm": {"epsilon": 1e-06, "bias": true, "tensors": {"weight": "norm.weight", "bias": "norm.bias"}}}
  - {"reshape": {"shape": [1, 204, 1]}}
  - {"slice": {"axis": 1, "start": 0, "end": 12}}
  - {"reshape": {"shape": [12]}}
  - {"dense": {"units": 4, "bias": true, "tensors": {"weight": "head.weight", "bias": "head.bias"}}}
loss: {"cross_entropy": {}}
metrics: ["accuracy"]
