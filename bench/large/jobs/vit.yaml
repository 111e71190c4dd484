name: vit
data: {format: images, train: photos}
model: [pretrained: {model: "hf://google/vit-base-patch16-224", mode: full}]
optimizer: {adamw: {lr: 0.0001}}
steps: 10
global_batch: 8
calibrate: false # as the peer
