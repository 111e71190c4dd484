package dataset

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

const mixedTable = `text,age,shop,user,stars,liked,sure,remark
a b a,10,x,u,1,no,1,?
,20,y,v,,yes,1,?
b c d a,30,x,u,3,,1,?
a,40,y,w,-999,yes,0,?
`

func mixedSection(changes map[string]any) map[string]any {
	return with(map[string]any{
		"format": "csv", "train": "t.csv", "normalise": "none", "target": []any{"stars", "liked"},
		"columns": map[string]any{"text": "text", "shop": "category", "user": "id", "liked": "category"},
		"inputs":  map[string]any{"words": "text", "facts": []any{"shop", "age"}, "who": "user"},
	}, changes)
}

func buildMixed(t *testing.T, text string, changes map[string]any) (Spec, *shard.Manifest, string) {
	t.Helper()
	root := writeFiles(t, map[string][]byte{"t.csv": []byte(text)})
	spec, err := decodeSpec(t, mixedSection(changes)).WithOutputs([]Output{{Target: "stars", Mask: "sure"}, {Target: "liked"}})
	if err != nil {
		t.Fatal(err)
	}
	m, _, err := Build(t.Context(), spec, root)
	if err != nil {
		t.Fatal(err)
	}
	if m, err = shard.Decode(m.Encode()); err != nil { // as a worker gets it
		t.Fatal(err)
	}
	return spec, m, root
}

func TestNamedInputsAndTargets(t *testing.T) {
	spec, m, root := buildMixed(t, mixedTable, map[string]any{"length": 3})
	wantInput := nn.Input{
		Features: []nn.Feature{
			{Name: "facts", Value: nn.Value{Shape: []int{3}}},
			{Name: "who", Value: nn.Value{Shape: []int{1}, Tokens: 4}},
			{Name: "words", Value: nn.Value{Shape: []int{3}, Tokens: 6, Variable: true}, Unknown: []int32{1}},
		},
		Targets: []nn.Target{
			{Name: "stars", Kind: nn.TargetValue, Scale: 1, Low: -1, High: 1}, // fitted without the masked -999
			{Name: "liked", Kind: nn.TargetClass, Classes: 2, Names: []string{"no", "yes"}},
		},
	}
	if diff := cmp.Diff(wantInput, described(m)); diff != "" {
		t.Errorf("input (-want +got):\n%s", diff)
	}
	b := all(t, open(t, spec, root, m, ""))
	want := []nn.Column{
		{F32: []float32{1, 0, 10, 0, 1, 20, 1, 0, 30, 0, 1, 40}},
		{I32: []int32{1, 2, 1, 3}},
		{I32: []int32{2, 3, 2, 3, 4, 5, 2}, Offsets: []int{0, 3, 3, 6, 7}},
		{F32: []float32{-1, 0, 1, 0}, Mask: []float32{1, 0, 1, 0}},
		{I32: []int32{0, 1, 0, 1}, Mask: []float32{1, 1, 0, 1}},
	}
	if diff := cmp.Diff(want, slices.Concat(b.Inputs, b.Targets)); diff != "" {
		t.Errorf("columns (-want +got):\n%s", diff)
	}
}

func TestTextStorageIgnoresMaximumLength(t *testing.T) {
	text := mixedTable + strings.Repeat("d c b a,1,x,u,2,no,1,?\n", 600)
	_, short, _ := buildMixed(t, text, map[string]any{"length": 4})
	spec, long, root := buildMixed(t, text, map[string]any{"length": 65536})
	if len(short.Shards) < 2 || !slices.Equal(short.Shards, long.Shards) || short.Window != long.Window || short.RecordBytes() != long.RecordBytes() {
		t.Errorf("records of %d bytes in %v, but with a large maximum of %d bytes in %v", short.RecordBytes(), short.Shards, long.RecordBytes(), long.Shards)
	}
	l := open(t, spec, root, long, "").Loader(t.Context(), dealer(t, long, 2, 4), []int{0, 1}, 0, 0, 1)
	defer l.Close()
	next := func() {
		if b, err := l.Next(t.Context()); err != nil || cap(b.Inputs[2].I32) != 4*4 {
			t.Fatalf("batch %v, error %v; want room for 4 texts of 4 tokens", b, err)
		}
	}
	next()
	if n := testing.AllocsPerRun(100, next); n > 0 {
		t.Errorf("%v allocations a step", n)
	}
}

func TestVectorTarget(t *testing.T) {
	root := writeFiles(t, map[string][]byte{"t.csv": []byte("a,x,b\n0,1,10\n2,2,18\n")})
	spec, m, _ := build(t, map[string]any{"format": "csv", "train": "t.csv", "target": []any{"b", "a"}}, root)
	y, target := all(t, open(t, spec, root, m, "")).Targets[0].F32, InputOf(m).AllTargets()[0]
	if !slices.Equal(y, []float32{-1, -0.25, 1, 0.25}) || target.Scale != 4 || !slices.Equal(target.Shape, []int{2}) {
		t.Errorf("targets %v of %+v; want both columns centered, and divided by the larger deviation", y, target)
	}
	if got := NewTargetDecoder(m, "").Values(y[2:]); !slices.Equal(got, []float64{18, 2}) {
		t.Errorf("decoded %v", got)
	}
}

func TestBadNamedColumns(t *testing.T) {
	root := writeFiles(t, map[string][]byte{"t.csv": []byte(mixedTable)})
	both := []Output{{Target: "stars"}, {Target: "liked"}}
	inputs := func(a, b any) map[string]any { return map[string]any{"inputs": map[string]any{"a": a, "b": b}} }
	for _, c := range []struct {
		changes map[string]any
		outputs []Output
		want    string
	}{
		{inputs([]any{"text", "age"}, "user"), both, "data.inputs.a: this input has 1 number column, 1 text column"},
		{inputs("age", "age"), both, `"age" is already in input a`},
		{inputs("age", "stars"), both, "cannot be an input"},
		{inputs("age", []any{}), both, "at least one column"},
		{inputs("age", "nope"), both, `data.inputs.b: t.csv has no column "nope"`},
		{map[string]any{"inputs": nil, "missing": "zero", "columns": map[string]any{"text": "ignore", "shop": "ignore", "user": "id", "liked": "category", "remark": "ignore"}}, both, `--set 'data.inputs=\{features: \[age`},
		{map[string]any{"target": []any{}}, both, "data.target: the target is empty"},
		{map[string]any{"target": []any{"stars", "stars"}}, both, "twice"},
		{nil, nil, `"liked" .*category.*one loss.*numbers`},
		{nil, both[:1], `no output predicts "liked"`},
		{nil, []Output{{Target: "star"}, both[1]}, `did you mean "stars"`},
		{nil, append(both, Output{Target: "stars", Mask: "sure"}), "a different mask"},
		{nil, []Output{{Target: "stars", Mask: "nope"}, both[1]}, `outputs\[0\].mask: t.csv has no column "nope"`},
		{nil, []Output{{Target: "stars", Mask: "remark"}, both[1]}, `line 2: mask "remark" is "\?"`},
	} {
		spec, err := Decode(mixedSection(c.changes))
		if err == nil {
			spec, err = spec.WithOutputs(c.outputs)
		}
		if err == nil {
			_, err = BuildAll(t.Context(), spec, root)
		}
		var e *Error
		if !errors.As(err, &e) || !matches(c.want, err.Error()) {
			t.Errorf("error %v; want an *Error with %q", err, c.want)
		}
	}
}
