name: efficientnet
data: {format: images, train: photos, size: 224, stretch: false}
model:
  - conv2d: {filters: 32, stride: 2, padding: 1, bias: false}
  - batch_norm
  - silu
  - repeat:
      layers: [
        {conv2d: {filters: 32, groups: 32, kernel: 3, padding: 1, bias: false}}, batch_norm, {silu: {name: x}},
        global_avg_pool, {dense: 8}, silu, {dense: 32}, sigmoid, {reshape: {shape: [32, 1, 1], name: gate}}, {multiply: {from: [x, gate]}},
        {conv2d: {filters: 16, kernel: 1, bias: false}}, batch_norm]
  - repeat:
      layers: [
        {conv2d: {filters: 96, kernel: 1, bias: false}}, batch_norm, silu,
        {conv2d: {filters: 96, groups: 96, kernel: 3, stride: 2, padding: 1, bias: false}}, batch_norm, {silu: {name: x}},
        global_avg_pool, {dense: 4}, silu, {dense: 96}, sigmoid, {reshape: {shape: [96, 1, 1], name: gate}}, {multiply: {from: [x, gate]}},
        {conv2d: {filters: 24, kernel: 1, bias: false}}, batch_norm]
  - repeat:
      layers:
        - residual: [
          {conv2d: {filters: 144, kernel: 1, bias: false}}, batch_norm, silu,
          {conv2d: {filters: 144, groups: 144, kernel: 3, padding: 1, bias: false}}, batch_norm, {silu: {name: x}},
          global_avg_pool, {dense: 6}, silu, {dense: 144}, sigmoid, {reshape: {shape: [144, 1, 1], name: gate}}, {multiply: {from: [x, gate]}},
          {conv2d: {filters: 24, kernel: 1, bias: false}}, batch_norm]
  - repeat:
      layers: [
        {conv2d: {filters: 144, kernel: 1, bias: false}}, batch_norm, silu,
        {conv2d: {filters: 144, groups: 144, kernel: 5, stride: 2, padding: 2, bias: false}}, batch_norm, {silu: {name: x}},
        global_avg_pool, {dense: 6}, silu, {dense: 144}, sigmoid, {reshape: {shape: [144, 1, 1], name: gate}}, {multiply: {from: [x, gate]}},
        {conv2d: {filters: 40, kernel: 1, bias: false}}, batch_norm]
  - repeat:
      layers:
        - residual: [
          {conv2d: {filters: 240, kernel: 1, bias: false}}, batch_norm, silu,
          {conv2d: {filters: 240, groups: 240, kernel: 5, padding: 2, bias: false}}, batch_norm, {silu: {name: x}},
          global_avg_pool, {dense: 10}, silu, {dense: 240}, sigmoid, {reshape: {shape: [240, 1, 1], name: gate}}, {multiply: {from: [x, gate]}},
          {conv2d: {filters: 40, kernel: 1, bias: false}}, batch_norm]
  - repeat:
      layers: [
        {conv2d: {filters: 240, kernel: 1, bias: false}}, batch_norm, silu,
        {conv2d: {filters: 240, groups: 240, kernel: 3, stride: 2, padding: 1, bias: false}}, batch_norm, {silu: {name: x}},
        global_avg_pool, {dense: 10}, silu, {dense: 240}, sigmoid, {reshape: {shape: [240, 1, 1], name: gate}}, {multiply: {from: [x, gate]}},
        {conv2d: {filters: 80, kernel: 1, bias: false}}, batch_norm]
  - repeat:
      times: 2
      layers:
        - residual: [
          {conv2d: {filters: 480, kernel: 1, bias: false}}, batch_norm, silu,
          {conv2d: {filters: 480, groups: 480, kernel: 3, padding: 1, bias: false}}, batch_norm, {silu: {name: x}},
          global_avg_pool, {dense: 20}, silu, {dense: 480}, sigmoid, {reshape: {shape: [480, 1, 1], name: gate}}, {multiply: {from: [x, gate]}},
          {conv2d: {filters: 80, kernel: 1, bias: false}}, batch_norm]
  - repeat:
      layers: [
        {conv2d: {filters: 480, kernel: 1, bias: false}}, batch_norm, silu,
        {conv2d: {filters: 480, groups: 480, kernel: 5, padding: 2, bias: false}}, batch_norm, {silu: {name: x}},
        global_avg_pool, {dense: 20}, silu, {dense: 480}, sigmoid, {reshape: {shape: [480, 1, 1], name: gate}}, {multiply: {from: [x, gate]}},
        {conv2d: {filters: 112, kernel: 1, bias: false}}, batch_norm]
  - repeat:
      times: 2
      layers:
        - residual: [
          {conv2d: {filters: 672, kernel: 1, bias: false}}, batch_norm, silu,
          {conv2d: {filters: 672, groups: 672, kernel: 5, padding: 2, bias: false}}, batch_norm, {silu: {name: x}},
          global_avg_pool, {dense: 28}, silu, {dense: 672}, sigmoid, {reshape: {shape: [672, 1, 1], name: gate}}, {multiply: {from: [x, gate]}},
          {conv2d: {filters: 112, kernel: 1, bias: false}}, batch_norm]
  - repeat:
      layers: [
        {conv2d: {filters: 672, kernel: 1, bias: false}}, batch_norm, silu,
        {conv2d: {filters: 672, groups: 672, kernel: 5, stride: 2, padding: 2, bias: false}}, batch_norm, {silu: {name: x}},
        global_avg_pool, {dense: 28}, silu, {dense: 672}, sigmoid, {reshape: {shape: [672, 1, 1], name: gate}}, {multiply: {from: [x, gate]}},
        {conv2d: {filters: 192, kernel: 1, bias: false}}, batch_norm]
  - repeat:
      times: 3
      layers:
        - residual: [
          {conv2d: {filters: 1152, kernel: 1, bias: false}}, batch_norm, silu,
          {conv2d: {filters: 1152, groups: 1152, kernel: 5, padding: 2, bias: false}}, batch_norm, {silu: {name: x}},
          global_avg_pool, {dense: 48}, silu, {dense: 1152}, sigmoid, {reshape: {shape: [1152, 1, 1], name: gate}}, {multiply: {from: [x, gate]}},
          {conv2d: {filters: 192, kernel: 1, bias: false}}, batch_norm]
  - repeat:
      layers: [
        {conv2d: {filters: 1152, kernel: 1, bias: false}}, batch_norm, silu,
        {conv2d: {filters: 1152, groups: 1152, kernel: 3, padding: 1, bias: false}}, batch_norm, {silu: {name: x}},
        global_avg_pool, {dense: 48}, silu, {dense: 1152}, sigmoid, {reshape: {shape: [1152, 1, 1], name: gate}}, {multiply: {from: [x, gate]}},
        {conv2d: {filters: 320, kernel: 1, bias: false}}, batch_norm]
  - conv2d: {filters: 1280, kernel: 1, bias: false}
  - batch_norm
  - silu
  - global_avg_pool
  - dropout: 0.2
  - dense
loss: cross_entropy
optimizer: {adamw: {lr: 0.0001}}
steps: 10
global_batch: 16
