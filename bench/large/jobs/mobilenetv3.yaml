name: mobilenetv3
data: {format: images, train: photos, size: 224, stretch: false}
model:
  - conv2d: {filters: 16, stride: 2, padding: 1, bias: false}
  - batch_norm: {epsilon: 0.001, momentum: 0.01}
  - hard_swish
  - repeat:
      layers:
        - residual: [
          {conv2d: {filters: 16, groups: 16, kernel: 3, padding: 1, bias: false}}, {batch_norm: {epsilon: 0.001, momentum: 0.01}}, relu,
          {conv2d: {filters: 16, kernel: 1, bias: false}}, {batch_norm: {epsilon: 0.001, momentum: 0.01}}]
  - repeat:
      layers: [
        {conv2d: {filters: 64, kernel: 1, bias: false}}, {batch_norm: {epsilon: 0.001, momentum: 0.01}}, relu,
        {conv2d: {filters: 64, groups: 64, kernel: 3, stride: 2, padding: 1, bias: false}}, {batch_norm: {epsilon: 0.001, momentum: 0.01}}, relu,
        {conv2d: {filters: 24, kernel: 1, bias: false}}, {batch_norm: {epsilon: 0.001, momentum: 0.01}}]
  - repeat:
      layers:
        - residual: [
          {conv2d: {filters: 72, kernel: 1, bias: false}}, {batch_norm: {epsilon: 0.001, momentum: 0.01}}, relu,
          {conv2d: {filters: 72, groups: 72, kernel: 3, padding: 1, bias: false}}, {batch_norm: {epsilon: 0.001, momentum: 0.01}}, relu,
          {conv2d: {filters: 24, kernel: 1, bias: false}}, {batch_norm: {epsilon: 0.001, momentum: 0.01}}]
  - repeat:
      layers: [
        {conv2d: {filters: 72, kernel: 1, bias: false}}, {batch_norm: {epsilon: 0.001, momentum: 0.01}}, relu,
        {conv2d: {filters: 72, groups: 72, kernel: 5, stride: 2, padding: 2, bias: false}}, {batch_norm: {epsilon: 0.001, momentum: 0.01}}, {relu: {name: x}},
        global_avg_pool, {dense: 24}, relu, {dense: 72}, hard_sigmoid, {reshape: {shape: [72, 1, 1], name: gate}}, {multiply: {from: [x, gate]}},
        {conv2d: {filters: 40, kernel: 1, bias: false}}, {batch_norm: {epsilon: 0.001, momentum: 0.01}}]
  - repeat:
      times: 2
      layers:
        - residual: [
          {conv2d: {filters: 120, kernel: 1, bias: false}}, {batch_norm: {epsilon: 0.001, momentum: 0.01}}, relu,
          {conv2d: {filters: 120, groups: 120, kernel: 5, padding: 2, bias: false}}, {batch_norm: {epsilon: 0.001, momentum: 0.01}}, {relu: {name: x}},
          global_avg_pool, {dense: 32}, relu, {dense: 120}, hard_sigmoid, {reshape: {shape: [120, 1, 1], name: gate}}, {multiply: {from: [x, gate]}},
          {conv2d: {filters: 40, kernel: 1, bias: false}}, {batch_norm: {epsilon: 0.001, momentum: 0.01}}]
  - repeat:
      layers: [
        {conv2d: {filters: 240, kernel: 1, bias: false}}, {batch_norm: {epsilon: 0.001, momentum: 0.01}}, hard_swish,
        {conv2d: {filters: 240, groups: 240, kernel: 3, stride: 2, padding: 1, bias: false}}, {batch_norm: {epsilon: 0.001, momentum: 0.01}}, hard_swish,
        {conv2d: {filters: 80, kernel: 1, bias: false}}, {batch_norm: {epsilon: 0.001, momentum: 0.01}}]
  - repeat:
      layers:
        - residual: [
          {conv2d: {filters: 200, kernel: 1, bias: false}}, {batch_norm: {epsilon: 0.001, momentum: 0.01}}, hard_swish,
          {conv2d: {filters: 200, groups: 200, kernel: 3, padding: 1, bias: false}}, {batch_norm: {epsilon: 0.001, momentum: 0.01}}, hard_swish,
          {conv2d: {filters: 80, kernel: 1, bias: false}}, {batch_norm: {epsilon: 0.001, momentum: 0.01}}]
  - repeat:
      times: 2
      layers:
        - residual: [
          {conv2d: {filters: 184, kernel: 1, bias: false}}, {batch_norm: {epsilon: 0.001, momentum: 0.01}}, hard_swish,
          {conv2d: {filters: 184, groups: 184, kernel: 3, padding: 1, bias: false}}, {batch_norm: {epsilon: 0.001, momentum: 0.01}}, hard_swish,
          {conv2d: {filters: 80, kernel: 1, bias: false}}, {batch_norm: {epsilon: 0.001, momentum: 0.01}}]
  - repeat:
      layers: [
        {conv2d: {filters: 480, kernel: 1, bias: false}}, {batch_norm: {epsilon: 0.001, momentum: 0.01}}, hard_swish,
        {conv2d: {filters: 480, groups: 480, kernel: 3, padding: 1, bias: false}}, {batch_norm: {epsilon: 0.001, momentum: 0.01}}, {hard_swish: {name: x}},
        global_avg_pool, {dense: 120}, relu, {dense: 480}, hard_sigmoid, {reshape: {shape: [480, 1, 1], name: gate}}, {multiply: {from: [x, gate]}},
        {conv2d: {filters: 112, kernel: 1, bias: false}}, {batch_norm: {epsilon: 0.001, momentum: 0.01}}]
  - repeat:
      layers:
        - residual: [
          {conv2d: {filters: 672, kernel: 1, bias: false}}, {batch_norm: {epsilon: 0.001, momentum: 0.01}}, hard_swish,
          {conv2d: {filters: 672, groups: 672, kernel: 3, padding: 1, bias: false}}, {batch_norm: {epsilon: 0.001, momentum: 0.01}}, {hard_swish: {name: x}},
          global_avg_pool, {dense: 168}, relu, {dense: 672}, hard_sigmoid, {reshape: {shape: [672, 1, 1], name: gate}}, {multiply: {from: [x, gate]}},
          {conv2d: {filters: 112, kernel: 1, bias: false}}, {batch_norm: {epsilon: 0.001, momentum: 0.01}}]
  - repeat:
      layers: [
        {conv2d: {filters: 672, kernel: 1, bias: false}}, {batch_norm: {epsilon: 0.001, momentum: 0.01}}, hard_swish,
        {conv2d: {filters: 672, groups: 672, kernel: 5, stride: 2, padding: 2, bias: false}}, {batch_norm: {epsilon: 0.001, momentum: 0.01}}, {hard_swish: {name: x}},
        global_avg_pool, {dense: 168}, relu, {dense: 672}, hard_sigmoid, {reshape: {shape: [672, 1, 1], name: gate}}, {multiply: {from: [x, gate]}},
        {conv2d: {filters: 160, kernel: 1, bias: false}}, {batch_norm: {epsilon: 0.001, momentum: 0.01}}]
  - repeat:
      times: 2
      layers:
        - residual: [
          {conv2d: {filters: 960, kernel: 1, bias: false}}, {batch_norm: {epsilon: 0.001, momentum: 0.01}}, hard_swish,
          {conv2d: {filters: 960, groups: 960, kernel: 5, padding: 2, bias: false}}, {batch_norm: {epsilon: 0.001, momentum: 0.01}}, {hard_swish: {name: x}},
          global_avg_pool, {dense: 240}, relu, {dense: 960}, hard_sigmoid, {reshape: {shape: [960, 1, 1], name: gate}}, {multiply: {from: [x, gate]}},
          {conv2d: {filters: 160, kernel: 1, bias: false}}, {batch_norm: {epsilon: 0.001, momentum: 0.01}}]
  - conv2d: {filters: 960, kernel: 1, bias: false}
  - batch_norm: {epsilon: 0.001, momentum: 0.01}
  - hard_swish
  - global_avg_pool
  - dense: 1280
  - hard_swish
  - dropout: 0.2
  - dense
loss: cross_entropy
optimizer: {adamw: {lr: 0.0001}}
steps: 10
global_batch: 16
