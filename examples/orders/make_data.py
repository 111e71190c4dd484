"""Writes data/train.jsonl and data/test.jsonl: invented orders, and their fields as JSON.

The two files share no item, no city and no wording.
"""

import json
import random
from pathlib import Path

SYSTEM = "Extract the order as JSON with the keys item, count and city."
COUNTS = ["two", "three", "four", "five", "six", "seven", "eight", "nine"]
ITEMS = "lamps chairs mugs towels pens rugs plates candles helmets kettles books ropes coats drills clocks mirrors"
CITIES = "Paris Oslo Lima Cairo Tokyo Dublin Boston Madrid Delhi Sydney Vienna Lagos Denver Prague Seoul Quito"
WORDINGS = [
    "Please send {count} {item} to {city}.",
    "I need {count} {item} in {city}.",
    "Our {city} office wants {count} {item}.",
    "Can you ship {count} {item} to {city}?",
    "{city} here, we are short of {count} {item}.",
    "Order for {city}: {count} {item}, thanks!",
    "We would like {count} {item}. Deliver to {city}.",
    "Hi! Could I get {count} {item}? I live in {city}.",
]
TEST_ITEMS = "spoons desks pillows ladders bikes hammers scarves baskets tents printers"
TEST_CITIES = "Rome Berlin Nairobi Toronto Lisbon Chicago Athens Mumbai Warsaw Helsinki"
TEST_WORDINGS = [
    "Would you mail {count} {item} to our shop in {city}?",
    "The team in {city} has asked for {count} {item}.",
    "Get {count} {item} over to {city} soon.",
    "Hello from {city}! I want to buy {count} {item}.",
]


def write(name: str, records: int, items: str, cities: str, wordings: list[str]) -> None:
    """Writes one conversation per line."""
    rng = random.Random(name)
    with (Path(__file__).parent / "data" / name).open("w", encoding="utf-8") as out:
        for i in range(records):
            item, city, count = rng.choice(items.split()), rng.choice(cities.split()), rng.randrange(2, 10)
            written = rng.choice([str(count), COUNTS[count - 2]])
            messages = [
                {"role": "system", "content": SYSTEM},
                {"role": "user", "content": wordings[i % len(wordings)].format(item=item, city=city, count=written)},
                {"role": "assistant", "content": json.dumps({"item": item, "count": count, "city": city})},
            ]
            print(json.dumps({"messages": messages}), file=out)


if __name__ == "__main__":
    write("train.jsonl", 80, ITEMS, CITIES, WORDINGS)
    write("test.jsonl", 20, TEST_ITEMS, TEST_CITIES, TEST_WORDINGS)
