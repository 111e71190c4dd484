package schema

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// everyType returns a field of each type that needs no catalogue.
func everyType() []Field {
	words := []string{"alpha", "beta"}
	return []Field{
		Integer("int", 1, "").AtLeast(0).AtMost(10),
		Integer("wide", 1, ""),
		Integer("seed", 0, "").AtLeast(math.MinInt64).AtMost(1 << 64),
		Number("share", 0.5, "").Over(0).Under(1),
		Boolean("flag", true, ""),
		Word("word", "alpha", words, ""),
		{Name: "text", Type: TypeText},
		Integers("ints", 3, "").AtLeast(1),
		Field{Name: "floats", Type: TypeNumbers}.AtLeast(0),
		{Name: "texts", Type: TypeTexts, Default: []string{"a"}},
		{Name: "map", Type: TypeMap, Values: words},
		{Name: "files", Type: TypeMapping, Fields: []Field{{Name: "path", Type: TypeText, Required: true, Short: true, Summary: "a file"}, Integer("skip", 0, "").AtLeast(0)}},
		{Name: "list", Type: TypeMappings, Fields: []Field{{Name: "from", Type: TypeText, Required: true, Summary: "a name"}}},
	}
}

func TestCheck(t *testing.T) {
	got, errs := Check("", map[string]any{"int": 3.0, "wide": int64(4), "seed": uint64(math.MaxUint64), "share": 0.25, "flag": false, "word": "beta", "text": "x",
		"ints": []any{int64(1), 2}, "floats": 3, "texts": "one", "map": map[string]any{"a.b": "beta"}, "files": "a.csv", "list": []any{map[string]any{"from": "x"}}}, everyType(), nil)
	want := Args{"int": 3, "wide": 4, "seed": uint64(math.MaxUint64), "share": 0.25, "flag": false, "word": "beta", "text": "x",
		"ints": []int{1, 2}, "floats": []float64{3}, "texts": []string{"one"}, "map": map[string]string{"a.b": "beta"}, "files": Args{"path": "a.csv", "skip": 0}, "list": []Args{{"from": "x"}}}
	if diff := cmp.Diff(want, got); diff != "" || errs != nil {
		t.Errorf("errors %v, (-want +got)\n%s", errs, diff)
	}
	got, errs = Check("", nil, everyType(), nil)
	want = Args{"int": 1, "wide": 1, "seed": 0, "share": 0.5, "flag": true, "word": "alpha", "ints": []int{3}, "texts": []string{"a"}}
	if diff := cmp.Diff(want, got); diff != "" || errs != nil {
		t.Errorf("defaults: errors %v, (-want +got)\n%s", errs, diff)
	}
}

// Every wrong value is reported together with what was expected.
func TestCheckRefuses(t *testing.T) {
	for _, c := range []struct {
		field string
		value any
		want  string
	}{
		{"int", "3", `int: expected an integer from 0 to 10, got "3"`},
		{"int", 1.5, `int: expected an integer from 0 to 10, got 1.5`},
		{"int", int64(11), `int: expected an integer from 0 to 10, got 11`},
		{"int", true, `int: expected an integer from 0 to 10, got true`},
		{"int", math.NaN(), `int: expected an integer from 0 to 10, got NaN`},
		{"int", []any{1}, `int: expected an integer from 0 to 10, got a list`},
		{"int", nil, `"int" has no value; give one, or remove the field`},
		{"wide", int64(1 << 40), `wide: expected an integer from -2147483648 to 2147483647, got 1099511627776`},
		{"seed", 1e30, `seed: expected an integer from -2^63 to 2^64-1, got 1e+30`},
		{"share", 1, `share: expected a number above 0 and below 1, got 1`},
		{"flag", "yes", `flag: expected true or false, got "yes"`},
		{"word", "bta", `word: expected alpha or beta, got "bta"; did you mean "beta"?`},
		{"text", 3, `text: expected text, got 3; put it in quotes if it is meant as text`},
		{"ints", []any{1, 0, "x"}, "ints[1]: expected an integer of at least 1, got 0\nints[2]: expected an integer of at least 1, got \"x\""},
		{"ints", 0, `ints: expected an integer of at least 1, or a list of them, got 0`},
		{"map", map[string]any{"a": "gamma"}, `map.a: expected alpha or beta, got "gamma"`},
		{"map", 3, `map: expected a mapping from names to alpha or beta, got 3`},
		{"files", 3, `files: expected text, got 3; put it in quotes if it is meant as text`},
		{"files", map[string]any{"pth": "x", "skip": -1}, "files: unknown field \"pth\"; did you mean \"path\"?\nfiles.skip: expected an integer of at least 0, got -1"},
		{"files", map[string]any{"skip": 1}, `files: "path" is missing: a file; expected text`},
		{"list", map[string]any{"from": "x"}, `list: expected a list of mappings with from, got a mapping`},
		{"list", []any{3}, `list[0]: expected a mapping with from, got 3`},
		{"other", 3, `unknown field "other"; expected one of files, flag, floats, int, ints, list, map, seed, share, text, texts, wide, word`},
	} {
		args, errs := Check("", map[string]any{c.field: c.value}, everyType(), nil)
		if diff := cmp.Diff(c.want, errs.Error()); diff != "" {
			t.Errorf("%s: %v: (-want +got)\n%s", c.field, c.value, diff)
		}
		if c.field != "other" && !args.Has(c.field) {
			t.Errorf("%s: %v: seems not to be given", c.field, c.value)
		}
	}
}

// Every value is either reported or converted to the Go type of the field.
func TestCheckAnything(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	fields := everyType()
	good := 0
	for range 20_000 {
		f := fields[r.IntN(len(fields))]
		v := anything(r, 2)
		args, errs := Check("p", map[string]any{f.Name: v}, fields, nil)
		if len(errs) > 0 {
			continue
		}
		good++
		valid, _ := Check("p", map[string]any{f.Name: args[f.Name]}, fields, nil)
		if _, nested := args[f.Name].(Args); !nested && !cmp.Equal(valid[f.Name], args[f.Name]) && f.Type != TypeMap && f.Type != TypeMappings {
			t.Fatalf("%s: %#v becomes %#v, and that %#v", f.Name, v, args[f.Name], valid[f.Name])
		}
	}
	if good < 1000 {
		t.Errorf("only %d values were good", good)
	}
}

// anything returns a random value of the kinds that a YAML decoder returns.
func anything(r *rand.Rand, depth int) any {
	switch r.IntN(5 + depth) {
	case 0:
		return r.Int64N(30) - 5
	case 1:
		return slices.MinFunc([]float64{r.Float64(), float64(r.IntN(5)), math.Inf(1)}, func(float64, float64) int { return r.IntN(3) - 1 })
	case 2:
		return r.IntN(2) == 0
	case 3:
		return []string{"alpha", "beta", "", "x"}[r.IntN(4)]
	case 4:
		return []any{nil, r.Uint64()}[r.IntN(2)]
	case 5:
		list := make([]any, r.IntN(3))
		for i := range list {
			list[i] = anything(r, depth-1)
		}
		return list
	}
	m := map[string]any{}
	for range r.IntN(3) {
		m[[]string{"path", "skip", "from", fmt.Sprint("k", r.IntN(3))}[r.IntN(4)]] = anything(r, depth-1)
	}
	return m
}
