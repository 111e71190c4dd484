# ResNet-18 at 224 pixels. A plan depends only on the steps of the data, so a few enlarged images stand for 100,000:
# these steps are 7.5 epochs of them.
name: resnet18
data: {format: images, train: train, test: test}
model: {pretrained: {model: hf://timm/resnet18.a1_in1k, mode: full}}
steps: 15625
lanes: 8
