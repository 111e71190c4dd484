# LoRA on SmolLM2 with the default settings, for one epoch on pieces of a dictionary.
name: long-lora
data: {format: language, train: {path: input.txt, take: 1700000}, test: {fraction: 0.02}, length: 64}
model: hf://HuggingFaceTB/SmolLM2-135M-Instruct
epochs: 1
