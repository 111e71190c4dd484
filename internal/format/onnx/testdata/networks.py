#!/usr/bin/env python3
"""Exports networks of torchvision with random weights, by both exporters of PyTorch,
and writes what onnxruntime says of real pictures. torchvision_test.go reads the same
files and compares.

    networks.py PHOTOS            narrow networks, to networks/ beside this file
    networks.py PHOTOS DIR        the networks as they are, to DIR: 2.3 GB
    ... --only NAME,NAME             some of them

PHOTOS is a folder or a .tar.gz with JPEG files; the committed ones are of
github.com/alexeygrigorev/clothing-dataset-small (CC0). Needs torch, torchvision, onnx,
onnxscript, onnxruntime and pillow.

A folder holds pictures.png, one below the other, outputs.json, and of every network
NAME-dynamo.onnx (dynamo=True, the current exporter) and NAME-script.onnx (dynamo=False).
"""
import argparse
import contextlib
import io
import json
import logging
import math
import os
import tarfile
import warnings
from unittest import mock

import numpy as np
import onnx
import onnxruntime
import torch
import torchvision
from PIL import Image
from torch import nn
from torchvision.models.convnext import CNBlockConfig, ConvNeXt
from torchvision.models.regnet import BlockParams, RegNet

HERE = os.path.dirname(os.path.abspath(__file__))

# By how much the channels of a network are divided to make it narrow.
NETWORKS = {"alexnet": 32, "vgg11": 32, "resnet18": 32, "resnet50": 32, "mobilenet_v2": 16, "mobilenet_v3_small": 8, "mnasnet0_5": 8,
            "squeezenet1_1": 8, "googlenet": 16, "densenet121": 8, "efficientnet_b0": 16, "regnet_y_400mf": 6, "shufflenet_v2_x0_5": 4, "convnext_tiny": 24}
OPTIONS = {"googlenet": {"aux_logits": False, "init_weights": False}}


@contextlib.contextmanager
def narrow(by, classes):
    """Layers made inside have fewer channels, but for pictures and classes."""
    def fewer(n):
        return n if n in (3, classes) else max(n // by, 1)

    def conv(self, channels, filters, *args, groups=1, **kw):
        groups = fewer(groups) if groups == channels else groups
        convolution(self, fewer(channels), fewer(filters), *args, groups=groups, **kw)

    convolution, linear, norm = nn.Conv2d.__init__, nn.Linear.__init__, nn.BatchNorm2d.__init__
    with mock.patch.object(nn.Conv2d, "__init__", conv), \
            mock.patch.object(nn.Linear, "__init__", lambda self, in_features, out_features, **kw: linear(self, fewer(in_features), fewer(out_features), **kw)), \
            mock.patch.object(nn.BatchNorm2d, "__init__", lambda self, n, *args, **kw: norm(self, fewer(n), *args, **kw)):
        yield


def narrow_network(name, classes):
    """The architecture of name for pictures of 64 x 64."""
    by = NETWORKS[name]
    if name == "convnext_tiny":
        blocks = zip((96, 192, 384, 768), (192, 384, 768, None), (2, 1, 2, 1))
        return ConvNeXt([CNBlockConfig(n // by, m and m // by, depth) for n, m, depth in blocks], num_classes=classes)
    if name == "regnet_y_400mf":
        return RegNet(BlockParams.from_init_params(depth=8, w_0=48 // by, w_a=28 / by, w_m=2.1, group_width=4, se_ratio=0.25), num_classes=classes, stem_width=4)
    if name == "densenet121":
        return torchvision.models.DenseNet(32 // by, (3, 3, 4, 3), 64 // by, num_classes=classes)
    with narrow(by, classes):
        net = getattr(torchvision.models, name)(weights=None, num_classes=classes, **OPTIONS.get(name, {}))
        if name in ("alexnet", "vgg11"):  # whose dense layers want pictures of 224 x 224
            net.avgpool = nn.AdaptiveAvgPool2d(1)
            first = next(i for i, layer in enumerate(net.classifier) if isinstance(layer, nn.Linear))
            net.classifier[first] = nn.Linear(256 if name == "alexnet" else 512, 4096)
    return net


@torch.no_grad()
def randomise(net, x):
    """Weights with which the outputs of pictures differ, and statistics of batch-norm that
    are those of the pictures."""
    for name, p in net.named_parameters():
        if p.dim() > 1 and not name.endswith("layer_scale"):
            p.normal_(0, math.sqrt(2 / p[0].numel()))
        elif name.endswith("bias"):
            p.uniform_(-0.2, 0.2)
        else:
            p.uniform_(0.5, 1.5)
    for m in net.modules():
        if isinstance(m, nn.BatchNorm2d):
            m.momentum = None  # the mean of all batches
    net.train()(x)
    for name, b in net.named_buffers():
        if name.endswith("running_var"):
            b.clamp_(min=max(0.05 * b.mean().item(), 1e-3))  # a channel that is 0 for all pictures would only amplify rounding
    return net.eval()


def photos(path, count, size):
    """The middle of evenly chosen photos, one above the other."""
    if os.path.isdir(path):
        names = sorted(os.path.join(d, f) for d, _, files in os.walk(path) for f in files if f.endswith(".jpg"))
        read = lambda name: open(name, "rb").read()
    else:
        archive = tarfile.open(path)
        names = sorted(n for n in archive.getnames() if n.endswith(".jpg"))
        read = lambda name: archive.extractfile(name).read()
    strip = Image.new("RGB", (size, size * count))
    for i in range(count):
        photo = Image.open(io.BytesIO(read(names[len(names) * i // count]))).convert("RGB")
        side = min(photo.size)
        left, top = (photo.width - side) // 2, (photo.height - side) // 2
        strip.paste(photo.resize((size, size), Image.BICUBIC, (left, top, left + side, top + side)), (0, size * i))
    return strip


def records(strip):
    """Pictures as numbers: v/128 - 1, which float32 holds exactly."""
    x = np.asarray(strip, dtype=np.float32) / 128 - 1
    return torch.from_numpy(np.ascontiguousarray(x.reshape(-1, strip.width, strip.width, 3).transpose(0, 3, 1, 2)))


def export(net, x, path, dynamo, small):
    """Writes an ONNX file for any number of records, without the notes of the exporter on
    where each node is from, which are paths of this machine."""
    if dynamo:
        torch.onnx.export(net, (x[:2],), path, dynamo=True, verbose=False, dynamic_shapes=({0: torch.export.Dim("N")},))
    else:
        torch.onnx.export(net, (x[:2],), path, dynamo=False, input_names=["x"], dynamic_axes={"x": {0: "N"}})
    beside = path + ".data"
    if not small:
        return
    model = onnx.load(path)
    if os.path.exists(beside):
        os.remove(beside)
    del model.graph.value_info[:], model.graph.metadata_props[:], model.metadata_props[:]
    for node in model.graph.node:
        node.doc_string = ""
        del node.metadata_props[:]
    for value in [*model.graph.input, *model.graph.output, *model.graph.initializer]:
        del value.metadata_props[:]
    # One network keeps its weights beside the file, as the exporter writes them.
    onnx.save(model, path, save_as_external_data="squeezenet" in path and dynamo, location=os.path.basename(beside), size_threshold=64)


def outputs(path, x):
    session = onnxruntime.InferenceSession(path, providers=["CPUExecutionProvider"])
    y = session.run(None, {session.get_inputs()[0].name: x.numpy()})[0]
    spread = np.abs(y - y.mean(0)).max() / np.abs(y).max()
    assert spread > 0.05, "%s says the same of all pictures" % path
    return [[float("%.8g" % v) for v in row] for row in y]


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("photos")
    parser.add_argument("dir", nargs="?")
    parser.add_argument("--only", default=",".join(NETWORKS))
    args = parser.parse_args()
    warnings.filterwarnings("ignore")
    logging.disable(logging.WARNING)
    small = args.dir is None
    folder = os.path.join(HERE, "networks") if small else args.dir
    os.makedirs(folder, exist_ok=True)
    strip = photos(args.photos, *((3, 64) if small else (10, 224)))
    strip.save(os.path.join(folder, "pictures.png"), optimize=True)
    x, index = records(strip), os.path.join(folder, "outputs.json")
    known = json.load(open(index)) if os.path.exists(index) else {}
    for name in args.only.split(","):
        torch.manual_seed(1)
        net = narrow_network(name, 10) if small else getattr(torchvision.models, name)(weights=None, **OPTIONS.get(name, {}))
        net = randomise(net, x)
        for exporter in ("dynamo", "script"):
            file = "%s-%s.onnx" % (name, exporter)
            with contextlib.redirect_stdout(io.StringIO()):
                export(net, x, os.path.join(folder, file), exporter == "dynamo", small)
            known[file] = outputs(os.path.join(folder, file), x)
            print(file, os.path.getsize(os.path.join(folder, file)), flush=True)
        with open(index, "w") as f:
            f.write("{\n" + ",\n".join("%s: %s" % (json.dumps(k), json.dumps(v, separators=(",", ":"))) for k, v in sorted(known.items())) + "\n}\n")


if __name__ == "__main__":
    main()
