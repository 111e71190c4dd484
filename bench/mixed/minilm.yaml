# MiniLM, fully fine-tuned for one epoch on the smaller file of banking77.
name: minilm
data: {format: csv, train: text/banking77/test.csv, test: {fraction: 0.25}, target: category, columns: {text: text, category: category}}
model: {pretrained: "hf://sentence-transformers/all-MiniLM-L6-v2", mode: full}
epochs: 1
