name: vae
data: {format: idx, train: {images: images.idx.gz, labels: labels.idx}, test: {fraction: 0.25}}
recipe: variational_autoencoder
loss: binary_cross_entropy
optimizer: adam
model:
  - flatten
  - {dense: 8}
  - gaussian_sample
  - {dense: 144}
epochs: 2
global_batch: 12
lanes: 3
