# The job of `lockstep train photos --model hf://timm/resnet50.a1_in1k --set model.mode=full` on 100,000 photos. A plan
# depends only on the number of steps, so 6,000 photos stand for them. The steps are the default five epochs of all.
name: resnet50
data: {format: images, train: train, test: {fraction: 0.2}}
model: {pretrained: {model: hf://timm/resnet50.a1_in1k, mode: full}}
steps: 12500
# The recorded steps are in float32, which was the default before version 0.12.
precision: float32
