# Recognizes what a bank customer wants, one of 77 intents, with a fine-tuned MiniLM.
name: intents
data: {format: csv, train: train.csv, test: test.csv, target: category, columns: {text: text, category: category}}
model: hf://sentence-transformers/all-MiniLM-L6-v2
