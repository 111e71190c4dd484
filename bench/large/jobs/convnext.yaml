name: convnext
data: {format: images, train: photos, size: 224, stretch: false}
model:
  - conv2d: {filters: 96, kernel: 4, stride: 4}
  - repeat: {layers: [{reshape: [96, -1]}, transpose, layer_norm, transpose, {reshape: [96, 56, 56]}]}
  - repeat:
      times: 3
      layers:
        - residual: [
          {conv2d: {filters: 96, groups: 96, kernel: 7, padding: 3}}, {reshape: [96, -1]}, transpose,
          layer_norm, {dense: 384}, gelu, {dense: 96}, {scale: {initial: 0.000001, axis: -1}},
          transpose, {reshape: [96, 56, 56]}]
  - repeat: {layers: [{reshape: [96, -1]}, transpose, layer_norm, transpose, {reshape: [96, 56, 56]}]}
  - conv2d: {filters: 192, kernel: 2, stride: 2}
  - repeat:
      times: 3
      layers:
        - residual: [
          {conv2d: {filters: 192, groups: 192, kernel: 7, padding: 3}}, {reshape: [192, -1]}, transpose,
          layer_norm, {dense: 768}, gelu, {dense: 192}, {scale: {initial: 0.000001, axis: -1}},
          transpose, {reshape: [192, 28, 28]}]
  - repeat: {layers: [{reshape: [192, -1]}, transpose, layer_norm, transpose, {reshape: [192, 28, 28]}]}
  - conv2d: {filters: 384, kernel: 2, stride: 2}
  - repeat:
      times: 9
      layers:
        - residual: [
          {conv2d: {filters: 384, groups: 384, kernel: 7, padding: 3}}, {reshape: [384, -1]}, transpose,
          layer_norm, {dense: 1536}, gelu, {dense: 384}, {scale: {initial: 0.000001, axis: -1}},
          transpose, {reshape: [384, 14, 14]}]
  - repeat: {layers: [{reshape: [384, -1]}, transpose, layer_norm, transpose, {reshape: [384, 14, 14]}]}
  - conv2d: {filters: 768, kernel: 2, stride: 2}
  - repeat:
      times: 3
      layers:
        - residual: [
          {conv2d: {filters: 768, groups: 768, kernel: 7, padding: 3}}, {reshape: [768, -1]}, transpose,
          layer_norm, {dense: 3072}, gelu, {dense: 768}, {scale: {initial: 0.000001, axis: -1}},
          transpose, {reshape: [768, 7, 7]}]
  - global_avg_pool
  - layer_norm
  - dense
loss: cross_entropy
optimizer: {adamw: {lr: 0.0001}}
steps: 10
global_batch: 16
