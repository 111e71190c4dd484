# The job of `lockstep train wordnet --target kind --model hf://distilbert/distilbert-base-uncased`: 100,000 definitions of about 13 tokens.
name: distilbert
data: {train: train.csv, test: test.csv, target: kind}
model: {auto: {one_line: true, finetune: hf://distilbert/distilbert-base-uncased}}
