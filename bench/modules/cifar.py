"""Trains ResNet-20 on JPEGs of CIFAR-10, with random crops and flips.

    python cifar.py pytorch|compiled|float32|mixed FOLDER EPOCHS

The images are in FOLDER/train/CLASS and FOLDER/test/CLASS.
"""

import json
import sys

import torch
from torch import Tensor, nn
from torch.utils.data import DataLoader
from torchvision import datasets, transforms


def convolution(inputs: int, outputs: int, size: int, stride: int = 1) -> nn.Module:
    return nn.Sequential(nn.Conv2d(inputs, outputs, size, stride, size // 2, bias=False), nn.BatchNorm2d(outputs))


class Block(nn.Module):
    def __init__(self, inputs: int, outputs: int) -> None:
        super().__init__()
        stride = outputs // inputs
        self.body = nn.Sequential(convolution(inputs, outputs, 3, stride), nn.ReLU(), convolution(outputs, outputs, 3))
        self.shortcut = nn.Identity() if stride == 1 else convolution(inputs, outputs, 1, stride)

    def forward(self, x: Tensor) -> Tensor:
        return (self.body(x) + self.shortcut(x)).relu()


mode, folder, epochs = sys.argv[1], sys.argv[2], int(sys.argv[3])
torch.manual_seed(0)

plain = transforms.Compose([transforms.ToTensor(), transforms.Normalize([0.49, 0.48, 0.45], [0.25, 0.24, 0.26])])
augmented = transforms.Compose([transforms.RandomCrop(32, padding=4), transforms.RandomHorizontalFlip(), plain])
train = DataLoader(datasets.ImageFolder(f"{folder}/train", augmented), 128, shuffle=True)
test = DataLoader(datasets.ImageFolder(f"{folder}/test", plain), 128)

widths = [16] * 4 + [32] * 3 + [64] * 3
blocks = map(Block, widths, widths[1:])
model = nn.Sequential(convolution(3, 16, 3), nn.ReLU(), *blocks, nn.AdaptiveAvgPool2d(1), nn.Flatten(), nn.Linear(64, 10))
model.to(memory_format=torch.channels_last)
loss = nn.CrossEntropyLoss()
optimizer = torch.optim.SGD(model.parameters(), 0.1, momentum=0.9, weight_decay=5e-4)
scheduler = torch.optim.lr_scheduler.OneCycleLR(optimizer, 0.1, epochs * len(train))

if mode == "compiled":
    model.compile()

if mode in ("pytorch", "compiled"):
    for _ in range(epochs):
        for x, y in train:
            optimizer.zero_grad()
            loss(model(x), y).backward()
            optimizer.step()
            scheduler.step()
else:
    import lockstep.torch

    lockstep.torch.fit(model, train, loss=loss, optimizer=optimizer, scheduler=scheduler, epochs=epochs, precision=mode)

torch.save(model.state_dict(), "model.pt")
model.eval()
with torch.no_grad(), torch.compiler.set_stance("force_eager"):
    scores, labels = map(torch.cat, zip(*((model(x), y) for x, y in test), strict=True))
print(json.dumps({"loss": loss(scores, labels).item(), "accuracy": (scores.argmax(1) == labels).float().mean().item()}))
