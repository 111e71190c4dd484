# SmolLM2 with LoRA, for 40 steps on Shakespeare.
name: lora
data: {format: language, train: text/tinyshakespeare/input.txt, test: {fraction: 0.005}, length: 64}
model: [pretrained: {model: "hf://HuggingFaceTB/SmolLM2-135M-Instruct", mode: lora}]
optimizer: {adamw: {lr: 0.001, clip_norm: 1}}
steps: 40
global_batch: 2
lanes: 2
