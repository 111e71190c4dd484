name: "tagger"
epochs: 10
global_batch: 12
data: {"format": "arrays", "train": "train", "target": "y", "inputs": ["x"], "tokens": {"x": 20}, "classes": 5, "ignore": -100}
start: {"weights": "start.safetensors"}
optimizer: {"adam": {"lr": 0.01, "weight_decay": 0.001, "beta1": 0.9, "beta2": 0.999, "epsilon": 1e-08}}
model:
  - {"to_numbers": {"from": ["x"]}}
  - {"equal": {"value": 0.0}}
  - {"reshape": {"name": "reshape_1", "shape": [7, 1]}}
  - {"embedding": {"name": "embedding_1", "from": ["x"], "dim": 8, "tokens": 20, "tensors": {"weight": "tokens.weight"}}}
  - {"stop_gradient": {"name": "stop_gradient_1"}}
  - {"where": {"from": ["reshape_1", "stop_gradient_1", "embedding_1"]}}
  - {"lstm": {"units": 8, "bidirectional": true, "tensors": {"weight_ih_l0": "lstm.weight_ih_l0", "weight_hh_l0": "lstm.weight_hh_l0", "bias_ih_l0": "lstm.bias_ih_l0", "bias_hh_l0": "lstm.bias_hh_l0", "weight_ih_l0_reverse": "lstm.weight_ih_l0_reverse", "weight_hh_l0_reverse": "lstm.weight_hh_l0_reverse", "bias_ih_l0_reverse": "lstm.bias_ih_l0_reverse", "bias_hh_l0_reverse": "lstm.bias_hh_l0_reverse"}}}
  - {"lstm": {"units": 8, "bidirectional": true, "tensors": {"weight_ih_l0": "lstm.weight_ih_l1", "weight_hh_l0": "lstm.weight_hh_l1", "bias_ih_l0": "lstm.bias_ih_l1", "bias_hh_l0": "lstm.bias_hh_l1", "weight_ih_l0_reverse": "lstm.weight_ih_l1_reverse", "weight_hh_l0_reverse": "lstm.weight_hh_l1_reverse", "bias_ih_l0_reverse": "lstm.bias_ih_l1_reverse", "bias_hh_l0_reverse": "lstm.bias_hh_l1_reverse"}}}
  - {"dense": {"units": 5, "bias": true, "tensors": {"weight": "head.weight", "bias": "head.bias"}}}
loss: {"cross_entropy": {}}
metrics: ["accuracy"]
