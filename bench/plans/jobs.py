"""The one-line jobs whose plans are trained, and the clusters that they are planned for."""

from dataclasses import dataclass

# The models are small, so the machines are too: with 16 cores, most of these plans would keep one machine.
CLUSTERS = {
    "8": "--machines 8 --network 1Gbit --set scale.cores=2",
    "32": "--machines 32 --network 10Gbit --set scale.cores=2",
    "8 at 100 Mbit/s": "--machines 8 --network 100Mbit --network-latency 25ms --set scale.cores=1",
    "8 of 8 cores": "--machines 8 --network 1Gbit --set scale.cores=8",
}
SMALL = ("8", "32", "8 at 100 Mbit/s")
BERT = "--model hf://google/bert_uncased_L-2_H-128_A-2"
MINILM = "--model hf://sentence-transformers/all-MiniLM-L6-v2"
DISTILBERT = "--model hf://distilbert/distilbert-base-uncased"
RESNET = "--model hf://timm/resnet18.a1_in1k --set data.size=32"


@dataclass(frozen=True)
class Job:
    title: str
    arguments: str  # of lockstep train, in the folder of the data
    metric: str = "loss"
    clusters: tuple[str, ...] = ("8", "32")
    seeds: int = 3


JOBS = {
    "table": Job("table: California housing", "splits/housing --target median_house_value"),
    "forecast": Job("forecast: ETTh1", "etth1/ETTh1.csv --target OT --time date --horizon 24"),
    "recommender": Job("recommender: MovieLens", "ml-latest-small/ratings.csv --user userId --item movieId --time timestamp", "ndcg_at_10", seeds=1),
    "images": Job("images from scratch: CIFAR-10, 16 pixels", "splits/cifar --set data.size=16", "accuracy", SMALL),
    "frozen": Job("ResNet-18, frozen: CIFAR-10", f"splits/cifar-small {RESNET}", "accuracy"),
    "resnet": Job("ResNet-18, full: CIFAR-10", f"splits/cifar {RESNET} --set model.mode=full", "accuracy", seeds=1),
    "glosses": Job("text classifier: WordNet", f"splits/wordnet --target kind {BERT}", "accuracy"),
    "distilbert": Job("DistilBERT: WordNet", f"splits/wordnet --target kind {DISTILBERT}", "accuracy", ("8 of 8 cores",), seeds=1),
    "tagger": Job("tagger: WNUT-17", f"wnut17/wnut17train.conll --test wnut17/emerging.test.annotated {BERT}", "entity_f1"),
    "embeddings": Job("embeddings: BANKING77", "splits/pairs/job.yaml", "ndcg@10"),
    "lora": Job("LoRA: E2E", "splits/e2e --model hf://distilbert/distilgpt2", clusters=SMALL),
    "clinc": Job("text classifier: CLINC150", f"splits/clinc --target intent {BERT}", "accuracy"),
    "minilm": Job("MiniLM-L6: CLINC150", f"splits/clinc --target intent {MINILM}", "accuracy", ("8 of 8 cores",)),
    "tweets": Job("tagger: Broad Twitter Corpus", f"splits/tweets.conll --test btc/a.conll {BERT}", "entity_f1"),
    # These had no part in choosing the rules.
    "news": Job("*text classifier: AG News*", f"splits/news --target topic {BERT}", "accuracy", ("8",)),
    "banking": Job("*MiniLM-L6: BANKING77*", f"banking77/train.csv --test banking77/test.csv --target category {MINILM}", "accuracy", ("8 of 8 cores",)),
    "anatomy": Job("*tagger: AnEM*", f"splits/anatomy.conll {BERT}", "entity_f1", ("8",)),
    "garments": Job("*ResNet-18, full: clothes*", f"clothing-96px {RESNET} --set model.mode=full", "accuracy", ("8",), seeds=1),
    "clothes": Job("*images from scratch: clothes, 16 pixels*", "clothing-96px --set data.size=16", "accuracy", SMALL),
}
