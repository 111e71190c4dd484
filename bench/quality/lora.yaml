# LoRA on SmolLM2 with the default settings, for one epoch on pieces of Tiny Shakespeare.
name: lora
data: {format: language, train: {path: input.txt, take: 210000}, test: {fraction: 0.06}, length: 64}
model: hf://HuggingFaceTB/SmolLM2-135M-Instruct
epochs: 1
