package job

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// Lists that both parsers read.
func flowLists() []string {
	return []string{
		` [{"dense": {"units":10, "name": "é \"\\\t\u00e4\x85", "from": ["a", "b"]}}, "relu", {"values": [-1.5e-07, 1e+30, null, true, "1"]}, [], {}]`,
		"\n  - {dense: {units: 10, name: a.b/c, tensors: {weight: \"x[0:3]\"}}}\n  - relu \n  - dense: {units: -3}\n  - dense: 0x10",
		"\n- relu\n- \"pad\": [1, 2]",
	}
}

func TestLongListsAreReadAsByTheLibrary(t *testing.T) {
	for _, list := range flowLists() {
		text := "name: x\nmodel:" + list + "\ndata:\n  format: csv\n"
		ps := newProblems("job.yaml", nil)
		want := parse([]byte(text), "", ps)
		r := &flowReader{rest: list, at: place{line: 2, column: 7}}
		if diff := cmp.Diff(want.field("model"), r.layers(), cmp.AllowUnexported(node{}, entry{}, place{}), cmp.Transformer("line", func(p place) int { return p.line })); diff != "" || ps.err() != nil {
			t.Errorf("%s: %v\n%s", list, ps.err(), diff)
		}
	}
}

func longJob(list string) string {
	return "name: long\nmodel:" + list + "\nloss: mse\noptimizer: sgd\nepochs: 1\nglobal_batch: 8\ndata:\n  format: csv\n  train: t.csv\n  target: y\n"
}

func TestLongListsOfLayers(t *testing.T) {
	tier.From(t, tier.CI)
	const n = 20000
	lines := strings.Repeat("\n  - {dense: {units: 4, bias: false}}", n)
	for _, list := range []string{lines, " [" + strings.Repeat(`{"dense": {"units": 4, "bias": false}}, `, n-1) + `{"dense": {"units": 4, "bias": false}}]`} {
		spec := decode(t, longJob(list))
		if len(spec.Net.Model) != n || !strings.Contains(string(spec.Canonical()), "model:"+lines+"\nloss: mse\n") {
			t.Errorf("%d layers, from %.50s", len(spec.Net.Model), list)
		}
	}
	for want, list := range map[string]string{
		`job.yaml:20003:23: model[20000].dense.units: expected`:         lines + "\n  - {dense: {units:   x}}",
		`job.yaml:20003:1: unknown field "sead"`:                        lines + "\nsead: 1",
		"job.yaml:20003:10: in a file of more than":                     lines + "\n  - relu # why",
		"job.yaml:20003:1: in a file of more than":                      lines + "\n    units: 4",
		"job.yaml:20003:15: in a file of more than":                     lines + "\n  - {a: 1, a: 2}",
		"job.yaml:2:40: in a file of more than":                         " " + strings.Repeat("[", maxBytes),
		"job.yaml:20003:5: this line has a character that is not UTF-8": lines + "\n  - \xe9",
		"the limit is 4194304, even with a long list of layers":         strings.Repeat(lines, 6),
		"bytes after lockstep has reformatted it":                       " [{values: [" + strings.Repeat("1,", maxLongBytes/3) + "1]}]",
		"the limit is 131072":                                           " [relu]\nseed: " + strings.Repeat("1", maxBytes),
	} {
		if _, err := Decode("job.yaml", []byte(longJob(list)), nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("error %.300v, want %q", err, want)
		}
	}
}

func TestLongListsOfMistakesEndEarly(t *testing.T) {
	var keys strings.Builder
	for i := range 20000 {
		fmt.Fprintf(&keys, ", key%d: 1", i)
	}
	for _, list := range []string{strings.Repeat("rleu, ", 30000) + "relu", "{dense: {units: 1" + keys.String() + "}}", "{values: [" + strings.Repeat("x, ", 50000) + "1]}"} {
		if _, err := Decode("job.yaml", []byte(longJob(" ["+list+"]")), nil); err == nil || !strings.HasSuffix(err.Error(), "and 1900 more problems") {
			t.Errorf("%.30s: %.300v", list, err)
		}
	}
}

// What the reader accepts, it reads again from the canonical form.
func FuzzLongLists(f *testing.F) {
	for _, list := range flowLists() {
		f.Add(list)
	}
	f.Fuzz(func(t *testing.T, list string) {
		text := []byte("model:" + list)
		if at := modelList.FindIndex(text); at == nil || at[0] > 0 {
			return
		}
		canonical := func(list string) string {
			model := (&flowReader{rest: list}).layers()
			if model == nil {
				return ""
			}
			return strings.TrimPrefix(string(render(&node{entries: []entry{{key: "model", value: model}}})), "model:")
		}
		if once := canonical(list); once != "" && canonical(once) != once {
			t.Errorf("%q became %q", once, canonical(once))
		}
	})
}
