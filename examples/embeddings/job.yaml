name: embeddings
data:
  format: csv
  train: pairs-train.csv
  test: pairs-test.csv
  columns: {question: text, similar: text, intent: ignore}
model: hf://sentence-transformers/all-MiniLM-L6-v2
epochs: 1
