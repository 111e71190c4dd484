# The job of `lockstep train clinc --target intent --model hf://sentence-transformers/all-MiniLM-L6-v2`: 15,000 requests.
name: minilm
data: {train: train.csv, test: test.csv, target: intent}
model: {auto: {one_line: true, finetune: hf://sentence-transformers/all-MiniLM-L6-v2}}
