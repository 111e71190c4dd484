"""The benchmark's networks in PyTorch, as in the job files of the same names."""

from collections.abc import Callable
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import Any

import peer_data
import torch
from peer_data import Data
from torch import Tensor, nn
from torch.nn import functional


@dataclass
class Task:
    model: nn.Module
    data: Data
    loss: Callable[[Tensor, Tensor], Tensor] = functional.cross_entropy
    clip: bool = False
    sparse: bool = False
    # A pretrained model has lockstep's defaults: a cosine schedule with warm-up, no weight decay
    # for biases and norms, and a higher learning rate for the parameters named classifier.
    pretrained: bool = False
    head_rate: float = 1e-3
    # Compiling repeated blocks one by one is much quicker.
    blocks: list[nn.Module] = field(default_factory=list)


def convolutional(name: str, root: Path) -> Task:
    import torchvision

    data = peer_data.photos(root)
    options = {"stochastic_depth_prob": 0.0} if name in ("convnext_tiny", "efficientnet_b0") else {}
    model = torchvision.models.get_model(name, num_classes=data.sizes[0], **options)
    for module in model.modules():
        if isinstance(module, nn.LayerNorm):
            module.eps = 1e-5  # as in the job file
    return Task(model.to(memory_format=torch.channels_last), data)


def two_convolutions(inputs: int, width: int) -> nn.Sequential:
    layers: list[nn.Module] = []
    for channels in (inputs, width):
        layers += [nn.Conv2d(channels, width, 3, padding=1, bias=False), nn.BatchNorm2d(width), nn.ReLU(inplace=True)]
    return nn.Sequential(*layers)


class UNet(nn.Module):
    def __init__(self, classes: int) -> None:
        super().__init__()
        self.encoder = nn.ModuleList(two_convolutions(inputs, width) for inputs, width in ((3, 64), (64, 128), (128, 256), (256, 512)))
        self.decoder = nn.ModuleList(nn.Sequential(nn.ConvTranspose2d(2 * width, width, 2, 2), two_convolutions(2 * width, width)) for width in (256, 128, 64))
        self.head = nn.Linear(64, classes)

    def forward(self, x: Tensor) -> Tensor:
        skips: list[Tensor] = []
        for stage in self.encoder:
            x = stage(functional.max_pool2d(x, 2) if skips else x)
            skips.append(x)
        for stage, skip in zip(self.decoder, reversed(skips[:-1]), strict=True):
            enlarge, convolve = stage.children()
            x = convolve(torch.cat([skip, enlarge(x)], 1))
        return self.head(x.mean((2, 3)))


def unet(root: Path) -> Task:
    data = peer_data.photos(root)
    return Task(UNet(data.sizes[0]).to(memory_format=torch.channels_last), data)


class Block(nn.Module):
    """A pre-norm transformer block."""

    def __init__(self, width: int, heads: int, causal: bool) -> None:
        super().__init__()
        self.heads, self.causal = heads, causal
        self.norm, self.qkv, self.out = nn.LayerNorm(width), nn.Linear(width, 3 * width), nn.Linear(width, width)
        self.mlp = nn.Sequential(nn.LayerNorm(width), nn.Linear(width, 4 * width), nn.GELU(), nn.Linear(4 * width, width))

    def forward(self, x: Tensor) -> Tensor:
        q, k, v = self.qkv(self.norm(x)).unflatten(2, (3, self.heads, -1)).permute(2, 0, 3, 1, 4)
        x = x + self.out(functional.scaled_dot_product_attention(q, k, v, is_causal=self.causal).transpose(1, 2).flatten(2))
        return x + self.mlp(x)


class GPT(nn.Module):
    def __init__(self, tokens: int, length: int) -> None:
        super().__init__()
        self.embedding, self.positions = nn.Embedding(tokens, 768), nn.Parameter(torch.empty(length, 768))
        self.layers = nn.Sequential(*(Block(768, 12, causal=True) for _ in range(4)), nn.LayerNorm(768), nn.Linear(768, tokens))

    def forward(self, x: Tensor) -> Tensor:
        return self.layers(self.embedding(x) + self.positions).flatten(0, 1)


def gpt(length: int, root: Path) -> Task:
    data = peer_data.characters(root, length)
    return Task(GPT(data.sizes[0], length), data)


class TinyViT(nn.Module):
    def __init__(self, classes: int) -> None:
        super().__init__()
        self.patches, self.head = nn.Conv2d(3, 192, 16, 16), nn.Linear(192, classes)
        self.class_token, self.positions = nn.Parameter(torch.empty(1, 1, 192)), nn.Parameter(torch.empty(197, 192))
        self.layers = nn.Sequential(*(Block(192, 3, causal=False) for _ in range(12)), nn.LayerNorm(192))

    def forward(self, x: Tensor) -> Tensor:
        x = torch.cat([self.class_token.expand(len(x), -1, -1), self.patches(x).flatten(2).transpose(1, 2)], 1)
        return self.head(self.layers(x + self.positions)[:, 0])


def tiny_vit(root: Path) -> Task:
    data = peer_data.photos(root)
    return Task(TinyViT(data.sizes[0]), data)


class Logits(nn.Module):
    """The logits of a model of transformers, one row for each target."""

    def __init__(self, model: Any, **options: int) -> None:
        super().__init__()
        self.model, self.options = model, options

    def forward(self, x: Tensor) -> Tensor:
        return self.model(x, **self.options).logits.flatten(0, -2)


def vit(root: Path) -> Task:
    import transformers

    name, data = "google/vit-base-patch16-224", peer_data.photos(root, stretch=True)
    model = transformers.AutoModelForImageClassification.from_pretrained(name, num_labels=data.sizes[0], ignore_mismatched_sizes=True)
    return Task(Logits(model), data, pretrained=True, head_rate=5e-3)


class MeanClassifier(nn.Module):
    def __init__(self, encoder: Any, classes: int) -> None:
        super().__init__()
        self.encoder, self.classifier = encoder, nn.Linear(encoder.config.hidden_size, classes)

    def forward(self, tokens: Tensor) -> Tensor:
        return self.classifier(self.encoder(tokens).last_hidden_state.mean(1))


def minilm(root: Path) -> Task:
    import transformers

    name = "sentence-transformers/all-MiniLM-L6-v2"
    data, encoder = peer_data.intents(root, name), transformers.AutoModel.from_pretrained(name, add_pooling_layer=False)
    return Task(MeanClassifier(encoder, data.sizes[0]), data, clip=True, pretrained=True, head_rate=1e-2, blocks=list(encoder.encoder.layer))


def distilbert(root: Path) -> Task:
    import transformers

    name = "distilbert/distilbert-base-uncased"
    data = peer_data.intents(root, name)
    model = transformers.AutoModelForSequenceClassification.from_pretrained(name, num_labels=data.sizes[0])
    model.set_attn_implementation("eager")  # with dropout, it is slightly faster than sdpa on CPUs
    return Task(Logits(model), data, clip=True, pretrained=True, blocks=list(model.distilbert.transformer.layer))


def smollm2(root: Path) -> Task:
    import peft
    import transformers

    name = "HuggingFaceTB/SmolLM2-135M-Instruct"
    base = transformers.AutoModelForCausalLM.from_pretrained(name, dtype=torch.float32)
    model = peft.get_peft_model(base, peft.LoraConfig(r=16, lora_alpha=32, target_modules="all-linear"))
    return Task(Logits(model, use_cache=False), peer_data.language(root, name), clip=True, pretrained=True, blocks=list(base.model.layers))


def smollm2_intents(root: Path) -> Task:
    import peft
    import transformers

    name = "HuggingFaceTB/SmolLM2-135M-Instruct"
    base = transformers.AutoModelForCausalLM.from_pretrained(name, dtype=torch.float32)
    model = peft.get_peft_model(base, peft.LoraConfig(r=16, lora_alpha=32, target_modules="all-linear"))
    last = 8  # Every answer lies within these positions, so PyTorch need not compute the other logits.
    logits = Logits(model, use_cache=False, logits_to_keep=last)
    return Task(logits, peer_data.chats(root, name, last), clip=True, pretrained=True, blocks=list(base.model.layers))


def distilgpt2(root: Path) -> Task:
    import transformers

    name = "distilbert/distilgpt2"
    model = transformers.AutoModelForCausalLM.from_pretrained(name)
    return Task(Logits(model, use_cache=False), peer_data.language(root, name), clip=True, pretrained=True)


class Factorization(nn.Module):
    def __init__(self, sizes: list[int], sparse: bool) -> None:
        super().__init__()
        self.users, self.items = (nn.Embedding(size, 64, sparse=sparse) for size in sizes)

    def forward(self, ids: Tensor) -> Tensor:
        return (self.users(ids[:, 0]) * self.items(ids[:, 1])).sum(1)


def recommender(sparse: bool, root: Path) -> Task:
    data = peer_data.ratings(root)
    return Task(Factorization(data.sizes, sparse), data, functional.mse_loss, sparse=sparse)


TASKS: dict[str, Callable[[Path], Task]] = {
    "resnet18": partial(convolutional, "resnet18"),
    "resnet34": partial(convolutional, "resnet34"),
    "resnet50": partial(convolutional, "resnet50"),
    "resnext50": partial(convolutional, "resnext50_32x4d"),
    "regnet": partial(convolutional, "regnet_x_400mf"),
    "densenet121": partial(convolutional, "densenet121"),
    "mobilenetv2": partial(convolutional, "mobilenet_v2"),
    "mobilenetv3": partial(convolutional, "mobilenet_v3_large"),
    "efficientnet": partial(convolutional, "efficientnet_b0"),
    "convnext": partial(convolutional, "convnext_tiny"),
    "unet": unet,
    "gpt128": partial(gpt, 128),
    "gpt256": partial(gpt, 256),
    "gpt1024": partial(gpt, 1024),
    "vit-tiny": tiny_vit,
    "vit": vit,
    "minilm": minilm,
    "distilbert": distilbert,
    "distilbert-short": distilbert,
    "smollm2": smollm2,
    "smollm2-intents": smollm2_intents,
    "distilgpt2": distilgpt2,
    "recommender": partial(recommender, False),
    "recommender-lazy": partial(recommender, True),
}
