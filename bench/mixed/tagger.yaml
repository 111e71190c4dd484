# MiniLM as a tagger, fully fine-tuned for one epoch on the two smaller files of WNUT-17.
name: tagger
data: {train: text/wnut17/emerging.dev.conll, test: text/wnut17/emerging.test.annotated}
model: {pretrained: "hf://sentence-transformers/all-MiniLM-L6-v2", mode: full}
epochs: 1
