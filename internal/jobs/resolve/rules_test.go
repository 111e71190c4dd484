package resolve_test

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/pkg/job"
)

func TestOnlyJobsWhoseDataNeedThemGetRules6(t *testing.T) {
	root := t.TempDir()
	for name, more := range map[string]string{"1.jsonl": "", "2.jsonl": `, "tip": #.5`, "3.jsonl": ""} {
		var text strings.Builder
		for i := range 40 {
			fmt.Fprintf(&text, `{"age": %d.5, "y": %d%s}`+"\n", i*7%31, i%2, strings.ReplaceAll(more, "#", fmt.Sprint(i%9)))
		}
		noError(t, os.WriteFile(filepath.Join(root, name), []byte(text.String()), 0o600))
	}

	const auto = "name: t\ndata: {format: table, train: '*.jsonl', target: y}\nmodel: auto\n"
	for _, c := range []struct {
		name, text, sets string
		rules, edition   int
	}{
		{"a key in a later file", auto, "", 6, 10},
		{"an optional key", auto, "data.train='[23].jsonl'", 6, 10},
		{"the same keys in all files", auto, "data.train='[13].jsonl'", 5, 9},
		{"one file", auto, "data.train=2.jsonl", 5, 9},
		{"named rules", auto, "data.rules=5", 5, 9},
		{"a named edition", auto, "edition=9", 5, 9},
	} {
		spec := resolveScaled(t, root, decode(t, c.text, strings.Fields(c.sets)...)).Spec
		if spec.Data.Rules() != c.rules || impliedEdition(t, spec) != c.edition {
			t.Errorf("%s: want rules %d and edition %d, got\n%s", c.name, c.rules, c.edition, spec.Canonical())
		}

		stored, err := job.Decode("stored.yaml", spec.Text(), nil)
		noError(t, err)
		if again := resolveScaled(t, root, stored).Spec.Canonical(); !bytes.Equal(again, spec.Canonical()) {
			t.Errorf("%s: the stored job\n%s\nbecomes\n%s", c.name, spec.Canonical(), again)
		}
	}
}
