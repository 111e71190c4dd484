package dataset

//lint:file-ignore SA1019 this test covers the deprecated fields of records

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// Programs for earlier releases read an unnamed input and target from fields of their own.
func TestReleasedFieldsOfRecordsAreFilled(t *testing.T) {
	root := writeFiles(t, map[string][]byte{"train.csv": []byte("x,y\n1,0\n2,1\n")})
	for _, columns := range []map[string]any{{"x": "number", "y": "category"}, {"x": "text", "y": "number"}} {
		spec, m, _ := build(t, map[string]any{"format": "csv", "train": "train.csv", "target": "y", "columns": columns}, root)
		in, b := InputOf(m), all(t, open(t, spec, root, m, ""))
		if len(in.Shape) != 1 || in.Features != nil || in.Targets != nil || in.Target.Size() != 1 || in.Padded != (columns["x"] == "text") || in.Padded != (in.Tokens > 0) {
			t.Errorf("%v: %+v", columns, in)
		}
		old := []nn.Column{{F32: b.X, I32: b.Tokens}, {F32: b.Y, I32: b.Classes}}
		if diff := cmp.Diff([]nn.Column{b.Inputs[0], b.Targets[0]}, old); diff != "" || len(b.Y)+len(b.Classes) != 2 {
			t.Errorf("%v: %s", columns, diff)
		}
	}
}
