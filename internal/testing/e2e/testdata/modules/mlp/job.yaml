name: "twoinputs"
epochs: 10
global_batch: 12
data: {"format": "arrays", "train": "train", "target": "y", "inputs": ["x1", "x2"], "tokens": {"x2": 7}}
start: {"weights": "start.safetensors"}
optimizer: {"rmsprop": {"lr": 0.02, "weight_decay": 0.01, "momentum": 0.5, "rho": 0.99, "epsilon": 1e-08, "centred": false}}
groups:
  - {"match": ["frozen\\.weight", "frozen\\.bias"], "lr_factor": 0.0, "decay_factor": 1}
  - {"match": ["shops\\.weight"], "lr_factor": 1.0, "decay_factor": 0.0}
  - {"match": ["body\\.\\d+\\.weight", "body\\.\\d+\\.bias"], "lr_factor": 0.25, "decay_factor": 1.0}
model:
  - {"dense": {"name": "dense_1", "from": ["x1"], "units": 8, "bias": true, "tensors": {"weight": "frozen.weight", "bias": "frozen.bias"}}}
  - {"embedding": {"from": ["x2"], "dim": 4, "tokens": 7, "tensors": {"weight": "shops.weight"}}}
  - {"reshape": {"name": "reshape_1", "shape": [4]}}
  - {"concat": {"from": ["dense_1", "reshape_1"], "axis": 0}}
  - {"dense": {"units": 16, "bias": false, "tensors": {"weight": "body.0.weight"}}}
  - {"batch_norm": {"epsilon": 1e-05, "momentum": 0.3, "over": "batch", "tensors": {"running_mean": "body.1.running_mean", "running_var": "body.1.running_var", "weight": "body.1.weight", "bias": "body.1.bias"}}}
  - {"relu": {}}
  - {"dense": {"units": 2, "bias": true, "tensors": {"weight": "body.4.weight", "bias": "body.4.bias"}}}
loss: {"composed": {"name": "torch", "like": "raw", "layers": [{"subtract": {"from": ["output", "target"]}}, {"abs": {}}, {"pow": {"exponent": 1.5}}, {"reshape": {"shape": [1, 2, 1]}}, {"reduce": {"kind": "mean", "axis": 1}}, {"reshape": {"shape": [1]}}, {"identity": {}}]}}
