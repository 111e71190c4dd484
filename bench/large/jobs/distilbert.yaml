name: distilbert
data: {format: csv, train: intents.csv, target: category, columns: {text: text, category: category}}
model: [pretrained: {model: "hf://distilbert/distilbert-base-uncased", mode: full}]
optimizer: {adamw: {lr: 0.0001, clip_norm: 1}}
steps: 10
global_batch: 16
calibrate: false # as the peer
