# Fine-tunes MiniLM on ten questions for each of 77 intents.
name: intents-small
data: {format: csv, train: data/train.csv, test: data/test.csv, target: category, columns: {text: text, category: category}}
model: hf://sentence-transformers/all-MiniLM-L6-v2
