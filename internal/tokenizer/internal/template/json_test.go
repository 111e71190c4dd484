package template

import (
	"encoding/json"
	"reflect"
	"testing"

	"github.com/ardanlabs/jinja"
)

const sample = `{"z": [1.0, 1e6, 1e16, 0.00001, 123456789012345678901234, null, true], "a": {}, "it's": "<é\u2028\u0001\n\"🙂"}`

// The texts are those of Python's json.dumps and str.
func TestValuesAreWrittenAsInPython(t *testing.T) {
	const numbers = "1.0, 1000000.0, 1e+16, 1e-05, 123456789012345678901234"
	for source, want := range map[string]string{
		"{{ v|tojson }}": `{"z": [` + numbers + `, null, true], "a": {}, "it's": "<é` + "\u2028" + `\u0001\n\"🙂"}`,
		"{{ v|string }}": `{'z': [` + numbers + `, None, True], 'a': {}, "it's": '<é\u2028\x01\n"🙂'}`,
		"{{ v.z[5] }} {{ v.z[5]|string }} {{ v.missing }}":                       "None None ",
		"{% for k, _ in {'b': 1, 'C': 2, 'a': 3}|dictsort %}{{ k }}{% endfor %}": "abC",
		"{{ ['a', 1, none]|map('upper')|list }}":                                 "['A', '1', 'NONE']",
		"{{ 0 / 2 }} {{ 4 / 2 }}":                                                "0.0 2.0",
		"{{ v.z[0] }}":                                                           "1.0",
		`{{ v["it's"]|tojson(ensure_ascii=true) }}`:                              `"<\u00e9\u2028\u0001\n\"\ud83d\ude42"`,
		"{{ {'b': [1], 'a': []}|tojson(indent=1) }}":                             "{\n \"b\": [\n  1\n ],\n \"a\": []\n}",
		"{{ {'b': 1, 'a': 2}|tojson(separators=(',', ':'), sort_keys=true) }}":   `{"a":2,"b":1}`,
	} {
		v, err := ParseJSON(sample)
		if err != nil {
			t.Fatal(err)
		}
		compiled, err := Compile(source)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := compiled.Render(map[string]jinja.Value{"v": v}, 1); got != want || err != nil {
			t.Errorf("%s: got %s, %v, want %s", source, got, err, want)
		}
	}
}

func FuzzJSONRoundTrip(f *testing.F) {
	f.Add(sample)
	f.Fuzz(func(t *testing.T, text string) {
		v, err := ParseJSON(text)
		var got, want any
		if err != nil || json.Unmarshal([]byte(text), &want) != nil {
			return
		}
		if err := json.Unmarshal([]byte(JSON(v)), &got); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s is written as %s: %v", text, JSON(v), err)
		}
	})
}
