name: "resnet"
epochs: 10
global_batch: 12
data: {"format": "arrays", "train": "train", "target": "y", "inputs": ["x"], "classes": 4}
start: {"weights": "start.safetensors"}
optimizer: {"sgd": {"lr": 0.01, "weight_decay": 0.01, "momentum": 0.9, "nesterov": false}}
model:
  - {"conv2d": {"from": ["x"], "filters": 3, "groups": 1, "bias": false, "kernel": 3, "stride": 2, "padding": 1, "dilation": 1, "tensors": {"weight": "conv1.0.weight"}}}
  - {"batch_norm": {"epsilon": 1e-05, "momentum": 0.1, "over": "batch", "tensors": {"running_mean": "conv1.1.running_mean", "running_var": "conv1.1.running_var", "weight": "conv1.1.weight", "bias": "conv1.1.bias"}}}
  - {"relu": {}}
  - {"conv2d": {"filters": 4, "groups": 1, "bias": false, "kernel": 3, "stride": 1, "padding": 1, "dilation": 1, "tensors": {"weight": "conv1.3.weight"}}}
  - {"batch_norm": {"epsilon": 1e-05, "momentum": 0.1, "over": "batch", "tensors": {"running_mean": "conv1.4.running_mean", "running_var": "conv1.4.running_var", "weight": "conv1.4.weight", "bias": "conv1.4.bias"}}}
  - {"relu": {}}
  - {"conv2d": {"filters": 8, "groups": 1, "bias": false, "kernel": 3, "stride": 1, "padding": 1, "dilation": 1, "tensors": {"weight": "conv1.6.weight"}}}
  - {"batch_norm": {"epsilon": 1e-05, "momentum": 0.1, "over": "batch", "tensors": {"running_mean": "bn1.running_mean", "running_var": "bn1.running_var", "weight": "bn1.weight", "bias": "bn1.bias"}}}
  - {"relu": {}}
  - {"max_pool": {"name": "max_pool_1", "size": [3, 3], "stride": [2, 2], "padding": [1, 1], "ceil_mode": false}}
  - {"conv2d": {"filters": 4, "groups": 1, "bias": false, "kernel": 3, "stride": 1, "padding": 1, "dilation": 1, "tensors": {"weight": "layer1.0.conv1.weight"}}}
  - {"batch_norm": {"epsilon": 1e-05, "momentum": 0.1, "over": "batch", "tensors": {"running_mean": "layer1.0.bn1.running_mean", "running_var": "layer1.0.bn1.running_var", "weight": "layer1.0.bn1.weight", "bias": "layer1.0.bn1.bias"}}}
  - {"relu": {}}
  - {"conv2d": {"filters": 4, "groups": 1, "bias": false, "kernel": 3, "stride": 1, "padding": 1, "dilation": 1, "tensors": {"weight": "layer1.0.conv2.weight"}}}
  - {"batch_norm": {"name": "batch_norm_5", "epsilon": 1e-05, "momentum": 0.1, "over": "batch", "tensors": {"running_mean": "layer1.0.bn2.running_mean", "running_var": "layer1.0.bn2.running_var", "weight": "layer1.0.bn2.weight", "bias": "layer1.0.bn2.bias"}}}
  - {"conv2d": {"from": ["max_pool_1"], "filters": 4, "groups": 1, "bias": false, "kernel": 1, "stride": 1, "padding": 0, "dilation": 1, "tensors": {"weight": "layer1.0.downsample.1.weight"}}}
  - {"batch_norm": {"name": "batch_norm_6", "epsilon": 1e-05, "momentum": 0.1, "over": "batch", "tensors": {"running_mean": "layer1.0.downsample.2.running_mean", "running_var": "layer1.0.downsample.2.running_var", "weight": "layer1.0.downsample.2.weight", "bias": "layer1.0.downsample.2.bias"}}}
  - {"add": {"from": ["batch_norm_5", "batch_norm_6"]}}
  - {"relu": {"name": "relu_5"}}
  - {"conv2d": {"filters": 8, "groups": 1, "bias": false, "kernel": 3, "stride": 2, "padding": 1, "dilation": 1, "tensors": {"weight": "layer2.0.conv1.weight"}}}
  - {"batch_norm": {"epsilon": 1e-05, "momentum": 0.1, "over": "batch", "tensors": {"running_mean": "layer2.0.bn1.running_mean", "running_var": "layer2.0.bn1.running_var", "weight": "layer2.0.bn1.weight", "bias": "layer2.0.bn1.bias"}}}
  - {"relu": {}}
  - {"conv2d": {"filters": 8, "groups": 1, "bias": false, "kernel": 3, "stride": 1, "padding": 1, "dilation": 1, "tensors": {"weight": "layer2.0.conv2.weight"}}}
  - {"batch_norm": {"name": "batch_norm_8", "epsilon": 1e-05, "momentum": 0.1, "over": "batch", "tensors": {"running_mean": "layer2.0.bn2.running_mean", "running_var": "layer2.0.bn2.running_var", "weight": "layer2.0.bn2.weight", "bias": "layer2.0.bn2.bias"}}}
  - {"avg_pool": {"from": ["relu_5"], "size": [2, 2], "stride": [2, 2], "padding": [0, 0], "ceil_mode": true, "count_include_pad": false}}
  - {"conv2d": {"filters": 8, "groups": 1, "bias": false, "kernel": 1, "stride": 1, "padding": 0, "dilation": 1, "tensors": {"weight": "layer2.0.downsample.1.weight"}}}
  - {"batch_norm": {"name": "batch_norm_9", "epsilon": 1e-05, "momentum": 0.1, "over": "batch", "tensors": {"running_mean": "layer2.0.downsample.2.running_mean", "running_var": "layer2.0.downsample.2.running_var", "weight": "layer2.0.downsample.2.weight", "bias": "layer2.0.downsample.2.bias"}}}
  - {"add": {"from": ["batch_norm_8", "batch_norm_9"]}}
  - {"relu": {"name": "relu_7"}}
  - {"conv2d": {"filters": 8, "groups": 1, "bias": false, "kernel": 3, "stride": 2, "padding": 1, "dilation": 1, "tensors": {"weight": "layer3.0.conv1.weight"}}}
  - {"batch_norm": {"epsilon": 1e-05, "momentum": 0.1, "over": "batch", "tensors": {"running_mean": "layer3.0.bn1.running_mean", "running_var": "layer3.0.bn1.running_var", "weight": "layer3.0.bn1.weight", "bias": "layer3.0.bn1.bias"}}}
  - {"relu": {}}
  - {"conv2d": {"filters": 8, "groups": 1, "bias": false, "kernel": 3, "stride": 1, "padding": 1, "dilation": 1, "tensors": {"weight": "layer3.0.conv2.weight"}}}
  - {"batch_norm": {"name": "batch_norm_11", "epsilon": 1e-05, "momentum": 0.1, "over": "batch", "tensors": {"running_mean": "layer3.0.bn2.running_mean", "running_var": "layer3.0.bn2.running_var", "weight": "layer3.0.bn2.weight", "bias": "layer3.0.bn2.bias"}}}
  - {"avg_pool": {"from": ["relu_7"], "size": [2, 2], "stride": [2, 2], "padding": [0, 0], "ceil_mode": true, "count_include_pad": false}}
  - {"conv2d": {"filters": 8, "groups": 1, "bias": false, "kernel": 1, "stride": 1, "padding": 0, "dilation": 1, "tensors": {"weight": "layer3.0.downsample.1.weight"}}}
  - {"batch_norm": {"name": "batch_norm_12", "epsilon": 1e-05, "momentum": 0.1, "over": "batch", "tensors": {"running_mean": "layer3.0.downsample.2.running_mean", "running_var": "layer3.0.downsample.2.running_var", "weight": "layer3.0.downsample.2.weight", "bias": "layer3.0.downsample.2.bias"}}}
  - {"add": {"from": ["batch_norm_11", "batch_norm_12"]}}
  - {"relu": {"name": "relu_9"}}
  - {"conv2d": {"filters": 8, "groups": 1, "bias": false, "kernel": 3, "stride": 2, "padding": 1, "dilation": 1, "tensors": {"weight": "layer4.0.conv1.weight"}}}
  - {"batch_norm": {"epsilon": 1e-05, "momentum": 0.1, "over": "batch", "tensors": {"running_mean": "layer4.0.bn1.running_mean", "running_var": "layer4.0.bn1.running_var", "weight": "layer4.0.bn1.weight", "bias": "layer4.0.bn1.bias"}}}
  - {"relu": {}}
  - {"conv2d": {"filters": 8, "groups": 1, "bias": false, "kernel": 3, "stride": 1, "padding": 1, "dilation": 1, "tensors": {"weight": "layer4.0.conv2.weight"}}}
  - {"batch_norm": {"name": "batch_norm_14", "epsilon": 1e-05, "momentum": 0.1, "over": "batch", "tensors": {"running_mean": "layer4.0.bn2.running_mean", "running_var": "layer4.0.bn2.running_var", "weight": "layer4.0.bn2.weight", "bias": "layer4.0.bn2.bias"}}}
  - {"avg_pool": {"from": ["relu_9"], "size": [2, 2], "stride": [2, 2], "padding": [0, 0], "ceil_mode": true, "count_include_pad": false}}
  - {"conv2d": {"filters": 8, "groups": 1, "bias": false, "kernel": 1, "stride": 1, "padding": 0, "dilation": 1, "tensors": {"weight": "layer4.0.downsample.1.weight"}}}
  - {"batch_norm": {"name": "batch_norm_15", "epsilon": 1e-05, "momentum": 0.1, "over": "batch", "tensors": {"running_mean": "layer4.0.downsample.2.running_mean", "running_var": "layer4.0.downsample.2.running_var", "weight": "layer4.0.downsample.2.weight", "bias": "layer4.0.downsample.2.bias"}}}
  - {"add": {"from": ["batch_norm_14", "batch_norm_15"]}}
  - {"relu": {}}
  - {"reshape": {"shape": [8]}}
  - {"dense": {"units": 4, "bias": true, "tensors": {"weight": "fc.weight", "bias": "fc.bias"}}}
loss: {"cross_entropy": {}}
metrics: ["accuracy"]
