name: gan
data: {format: idx, train: {images: images.idx.gz, labels: labels.idx}}
recipe: {gan: {latent: 4, smoothing: 0.1, discriminator: [flatten, {dense: 6}, leaky_relu, {dense: 1}]}}
model:
  - {dense: 144}
  - {reshape: [1, 12, 12]}
  - {batch_norm: {over: lane}}
  - sigmoid
loss: binary_cross_entropy
optimizer: adam
epochs: 2
global_batch: 12
lanes: 3
