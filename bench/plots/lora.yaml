name: lora
data: chats.jsonl
model: {pretrained: llama, mode: lora}
