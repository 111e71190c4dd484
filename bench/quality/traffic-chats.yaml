# A small LoRA job, whose bytes `quality traffic` counts. The first step needs the shards of all chats, so a few steps
# cause the traffic of many.
name: traffic-chats
data: {format: language, train: chats.jsonl, test: {fraction: 0.001}}
model: model
global_batch: 16
lanes: 16
steps: 3
