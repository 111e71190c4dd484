# SmolLM2 with LoRA, for 500 steps on Shakespeare.
name: lora
data: {format: language, train: text/tinyshakespeare/input.txt, test: {fraction: 0.005}, length: 64}
model: [pretrained: {model: "hf://HuggingFaceTB/SmolLM2-135M-Instruct", mode: lora}]
steps: 500
global_batch: 1
lanes: 1
