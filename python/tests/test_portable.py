import json

from lockstep._spec import portable_json


def test_numbers_are_those_of_yaml_1_1() -> None:
    value = {"lr": 5e-05, "values": [-1e16, 1.25e-08, 3], "name": 'a " 1e5'}
    text = portable_json(value)
    assert text == r'{"lr": 5.0e-05, "values": [-1.0e+16, 1.25e-08, 3], "name": "a \" 1e5"}'
    assert json.loads(text) == value
