name: mobilenetv2
data: {format: images, train: photos, size: 224, stretch: false}
model:
  - conv2d: {filters: 32, stride: 2, padding: 1, bias: false}
  - batch_norm
  - clip
  - conv2d: {filters: 32, groups: 32, padding: 1, bias: false}
  - batch_norm
  - clip
  - conv2d: {filters: 16, kernel: 1, bias: false}
  - batch_norm
  - repeat:
      layers: [
        {conv2d: {filters: 96, kernel: 1, bias: false}}, batch_norm, clip,
        {conv2d: {filters: 96, groups: 96, stride: 2, padding: 1, bias: false}}, batch_norm, clip,
        {conv2d: {filters: 24, kernel: 1, bias: false}}, batch_norm]
  - repeat:
      times: 1
      layers:
        - residual: [
          {conv2d: {filters: 144, kernel: 1, bias: false}}, batch_norm, clip,
          {conv2d: {filters: 144, groups: 144, padding: 1, bias: false}}, batch_norm, clip,
          {conv2d: {filters: 24, kernel: 1, bias: false}}, batch_norm]
  - repeat:
      layers: [
        {conv2d: {filters: 144, kernel: 1, bias: false}}, batch_norm, clip,
        {conv2d: {filters: 144, groups: 144, stride: 2, padding: 1, bias: false}}, batch_norm, clip,
        {conv2d: {filters: 32, kernel: 1, bias: false}}, batch_norm]
  - repeat:
      times: 2
      layers:
        - residual: [
          {conv2d: {filters: 192, kernel: 1, bias: false}}, batch_norm, clip,
          {conv2d: {filters: 192, groups: 192, padding: 1, bias: false}}, batch_norm, clip,
          {conv2d: {filters: 32, kernel: 1, bias: false}}, batch_norm]
  - repeat:
      layers: [
        {conv2d: {filters: 192, kernel: 1, bias: false}}, batch_norm, clip,
        {conv2d: {filters: 192, groups: 192, stride: 2, padding: 1, bias: false}}, batch_norm, clip,
        {conv2d: {filters: 64, kernel: 1, bias: false}}, batch_norm]
  - repeat:
      times: 3
      layers:
        - residual: [
          {conv2d: {filters: 384, kernel: 1, bias: false}}, batch_norm, clip,
          {conv2d: {filters: 384, groups: 384, padding: 1, bias: false}}, batch_norm, clip,
          {conv2d: {filters: 64, kernel: 1, bias: false}}, batch_norm]
  - repeat:
      layers: [
        {conv2d: {filters: 384, kernel: 1, bias: false}}, batch_norm, clip,
        {conv2d: {filters: 384, groups: 384, padding: 1, bias: false}}, batch_norm, clip,
        {conv2d: {filters: 96, kernel: 1, bias: false}}, batch_norm]
  - repeat:
      times: 2
      layers:
        - residual: [
          {conv2d: {filters: 576, kernel: 1, bias: false}}, batch_norm, clip,
          {conv2d: {filters: 576, groups: 576, padding: 1, bias: false}}, batch_norm, clip,
          {conv2d: {filters: 96, kernel: 1, bias: false}}, batch_norm]
  - repeat:
      layers: [
        {conv2d: {filters: 576, kernel: 1, bias: false}}, batch_norm, clip,
        {conv2d: {filters: 576, groups: 576, stride: 2, padding: 1, bias: false}}, batch_norm, clip,
        {conv2d: {filters: 160, kernel: 1, bias: false}}, batch_norm]
  - repeat:
      times: 2
      layers:
        - residual: [
          {conv2d: {filters: 960, kernel: 1, bias: false}}, batch_norm, clip,
          {conv2d: {filters: 960, groups: 960, padding: 1, bias: false}}, batch_norm, clip,
          {conv2d: {filters: 160, kernel: 1, bias: false}}, batch_norm]
  - repeat:
      layers: [
        {conv2d: {filters: 960, kernel: 1, bias: false}}, batch_norm, clip,
        {conv2d: {filters: 960, groups: 960, padding: 1, bias: false}}, batch_norm, clip,
        {conv2d: {filters: 320, kernel: 1, bias: false}}, batch_norm]
  - conv2d: {filters: 1280, kernel: 1, bias: false}
  - batch_norm
  - clip
  - global_avg_pool
  - dropout: 0.2
  - dense
loss: cross_entropy
optimizer: {adamw: {lr: 0.0001}}
steps: 10
global_batch: 16
