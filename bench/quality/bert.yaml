# The job of `lockstep train texts.csv --target topic --model hf://google-bert/bert-base-uncased`: 300,000 texts of about 100 tokens.
name: bert
data: {train: texts.csv, target: topic}
model: {auto: {one_line: true, finetune: hf://google-bert/bert-base-uncased}}
