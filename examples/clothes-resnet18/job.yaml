# Classifies photographs of clothes in ten classes, with a new head on a pretrained ResNet-18.
name: clothes-resnet18
data:
  format: images
  train: {path: clothing-dataset-small-96px.tar.gz, under: clothing-96px/train}
  test: {path: clothing-dataset-small-96px.tar.gz, under: clothing-96px/test}
model: hf://timm/resnet18.a1_in1k
