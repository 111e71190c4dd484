name: minilm
data: {format: csv, train: intents.csv, target: category, columns: {text: text, category: category}}
model: [pretrained: {model: "hf://sentence-transformers/all-MiniLM-L6-v2", mode: full}]
optimizer: {adamw: {lr: 0.0001, clip_norm: 1}}
steps: 10
global_batch: 32
calibrate: false # as the peer
