"""The script of `go run ./bench/quality feed`: it trains on augmented photos with machines=, and prints the hash of its model.

It is a scale model of ResNet-18 on photos of 224 x 224, so that a step takes seconds on the test bed. The photos have 96 x 96 pixels.
The network has the same eight blocks, and nearly as many operations for a pixel, but in the first three stages. So the bytes of a
batch, the operations of a step and the parameters all shrink to about a fifth.
"""

import argparse
import tempfile
from pathlib import Path

import torch
from lockstep.torch import fit
from photos import CLASSES, augmented, write_photos
from torch import nn
from torch.utils.data import DataLoader
from torchvision.models import resnet

SIDE, BATCH = 96, 256


def network() -> nn.Module:
    module = resnet.ResNet(resnet.BasicBlock, [4, 3, 1, 1])
    module.layer4, module.fc = nn.Identity(), nn.Linear(256, CLASSES)
    return module


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--steps", type=int, required=True)
    parser.add_argument("--machines", required=True, help="all, or a number")
    parser.add_argument("--cores", type=int, required=True, help="of the machines that the plan is for")
    parser.add_argument("--cluster", help="host:port; by default one worker of this machine trains")
    parser.add_argument("--workers", type=int, default=1, help="that the job must get")
    args = parser.parse_args()

    torch.manual_seed(0)
    module = network()
    optimizer = torch.optim.SGD(module.parameters(), 0.05, 0.9)
    # Neither the cluster's survey nor the scheduler knows of the dilation.
    plan = {"machines": args.machines, "network": "1Gbit", "network_latency": "0.2ms"}
    overrides = {"scale.cores": args.cores, "workers.min": args.workers, "workers.verify": 0}
    where = {"cluster": args.cluster} if args.cluster else {"workers": 1, "runs": "none", "checkpoint_dir": "none"}

    with tempfile.TemporaryDirectory() as folder:
        write_photos(Path(folder), 10 * BATCH, (214, 161))
        loader = DataLoader(augmented(Path(folder), SIDE), BATCH, shuffle=True, num_workers=1)
        model = fit(module, loader, loss=nn.CrossEntropyLoss(), optimizer=optimizer, steps=args.steps, overrides=overrides, **plan, **where)
    print(model.notes)
    print(model.weights_sha256)


if __name__ == "__main__":
    main()
