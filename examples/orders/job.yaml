# Teaches SmolLM2 to answer an order with one line of JSON, by LoRA.
name: orders
data: {train: data/train.jsonl, test: data/test.jsonl}
model: hf://HuggingFaceTB/SmolLM2-135M-Instruct
score_answers: 20
