name: autoencoder
data: {format: idx, train: {images: images.idx.gz, labels: labels.idx}}
recipe: autoencoder
loss: mse
optimizer: adam
model:
  - {conv2d: {filters: 4, stride: 2, padding: 1}}
  - relu
  - {conv_transpose2d: 1}
epochs: 2
global_batch: 12
lanes: 3
