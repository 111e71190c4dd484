# The job of `lockstep train chats.jsonl --model model`: 50,000 chats of about 100 tokens, and 1.1 billion parameters.
# That command also generates 100 answers to score them, which the simulation leaves out.
name: chats
data: {format: language, train: chats.jsonl, test: {fraction: 0.1}}
model: model
