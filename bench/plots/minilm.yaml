name: minilm
data: {format: csv, train: texts.csv, target: category, columns: {text: text, category: category}}
model: {pretrained: minilm, mode: full}
