# Classifies photographs of clothes in ten classes, with a new head on a pretrained ResNet-18.
name: clothes-resnet18
data:
  format: images
  train: {path: clothing.tar, under: train}
  test: {path: clothing.tar, under: test}
model: hf://timm/resnet18.a1_in1k
