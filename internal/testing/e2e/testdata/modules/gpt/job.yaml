name: "gpt"
epochs: 10
global_batch: 12
data: {"format": "arrays", "train": "train", "target": "y", "inputs": ["x"], "tokens": {"x": 20}, "classes": 20}
start: {"weights": "start.safetensors"}
optimizer: {"adamw": {"lr": 0.003, "weight_decay": 0.1, "beta1": 0.9, "beta2": 0.95, "epsilon": 1e-08}}
groups:
  - {"match": ["blocks\\.\\d+\\.norm\\.weight", "blocks\\.\\d+\\.norm\\.bias", "blocks\\.\\d+\\.out\\.bias", "blocks\\.0\\.mlp\\.0\\.weight", "blocks\\.1\\.mlp\\.0\\.weight", "blocks\\.\\d+\\.mlp\\.\\d+\\.bias", "norm\\.weight", "norm\\.bias"], "lr_factor": 1.0, "decay_factor": 0.0}
model:
  - {"embedding": {"name": "embedding_1", "from": ["x"], "dim": 16, "tokens": 20, "tensors": {"weight": "tokens.weight"}}}
  - {"values": {"from": ["x"], "of": [0.0, 1.0, 2.0, 3.0, 4.0, 5.0, 6.0, 7.0]}}
  - {"embedding": {"name": "embedding_2", "dim": 16, "tokens": 10, "tensors": {"weight": "positions.weight"}}}
  - {"add": {"name": "add_1", "from": ["embedding_1", "embedding_2"]}}
  - {"layer_norm": {"epsilon": 1e-05, "bias": true, "tensors": {"weight": "blocks.0.norm.weight", "bias": "blocks.0.norm.bias"}}}
  - {"dense": {"units": 48, "bias": false, "tensors": {"weight": "blocks.0.qkv.weight"}}}
  - {"dot_product_attention": {"heads": 2, "kv_heads": 2, "causal": true, "scale": 0.35355339059327373, "dropout": 0.0, "mask": false}}
  - {"dense": {"name": "dense_2", "units": 16, "bias": true, "tensors": {"weight": "blocks.0.out.weight", "bias": "blocks.0.out.bias"}}}
  - {"add": {"name": "add_2", "from": ["add_1", "dense_2"]}}
  - {"layer_norm": {"epsilon": 1e-05, "bias": true, "tensors": {"weight": "blocks.0.mlp.0.weight", "bias": "blocks.0.mlp.0.bias"}}}
  - {"dense": {"units": 64, "bias": true, "tensors": {"weight": "blocks.0.mlp.1.weight", "bias": "blocks.0.mlp.1.bias"}}}
  - {"gelu": {}}
  - {"dense": {"name": "dense_4", "units": 16, "bias": true, "tensors": {"weight": "blocks.0.mlp.3.weight", "bias": "blocks.0.mlp.3.bias"}}}
  - {"add": {"name": "add_3", "from": ["add_2", "dense_4"]}}
  - {"layer_norm": {"epsilon": 1e-05, "bias": true, "tensors": {"weight": "blocks.1.norm.weight", "bias": "blocks.1.norm.bias"}}}
  - {"dense": {"units": 48, "bias": false, "tensors": {"weight": "blocks.1.qkv.weight"}}}
  - {"dot_product_attention": {"heads": 2, "kv_heads": 2, "causal": true, "scale": 0.35355339059327373, "dropout": 0.0, "mask": false}}
  - {"dense": {"name": "dense_6", "units": 16, "bias": true, "tensors": {"weight": "blocks.1.out.weight", "bias": "blocks.1.out.bias"}}}
  - {"add": {"name": "add_4", "from": ["add_3", "dense_6"]}}
  - {"layer_norm": {"epsilon": 1e-05, "bias": true, "tensors": {"weight": "blocks.1.mlp.0.weight", "bias": "blocks.1.mlp.0.bias"}}}
  - {"dense": {"units": 64, "bias": true, "tensors": {"weight": "blocks.1.mlp.1.weight", "bias": "blocks.1.mlp.1.bias"}}}
  - {"gelu": {}}
  - {"dense": {"name": "dense_8", "units": 16, "bias": true, "tensors": {"weight": "blocks.1.mlp.3.weight", "bias": "blocks.1.mlp.3.bias"}}}
  - {"add": {"from": ["add_4", "dense_8"]}}
  - {"layer_norm": {"epsilon": 1e-05, "bias": true, "tensors": {"weight": "norm.weight", "bias": "norm.bias"}}}
  - {"dense": {"units": 20, "bias": false, "tensors": {"weight": "tokens.weight"}}}
loss: {"cross_entropy": {}}
metrics: ["accuracy"]
