name: smollm2-intents
data: {format: language, train: chats.jsonl}
model: [pretrained: {model: "hf://HuggingFaceTB/SmolLM2-135M-Instruct", mode: lora}]
optimizer: {adamw: {lr: 0.0001, clip_norm: 1}}
steps: 10
global_batch: 8
