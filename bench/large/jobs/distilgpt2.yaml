name: distilgpt2
data: {format: language, train: text.txt, length: 128}
model: [pretrained: {model: "hf://distilbert/distilgpt2", mode: full}]
optimizer: {adamw: {lr: 0.0001, clip_norm: 1}}
steps: 10
global_batch: 8
