# DistilBERT with the default settings, on 100,000 definitions of about 13 tokens.
name: distilbert
data: {format: table, train: train.csv, test: test.csv, target: kind, columns: {text: text, kind: category}}
model: hf://distilbert/distilbert-base-uncased
