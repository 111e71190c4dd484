package verify

import (
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/history/provenance"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/testing/hubtest"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/model"
)

// rows returns a table whose target has some classes.
func rows(first, n, classes int) string {
	text := "x,y\n"
	for i := first; i < first+n; i++ {
		text += fmt.Sprintf("%d,%s\n", i*37%1009, []string{"no", "yes", "maybe"}[i%classes])
	}
	return text
}

func TestChangedAndMissingDataAreToldApart(t *testing.T) {
	type files map[string]string
	write := func(f files) string {
		root := t.TempDir()
		for name, text := range f {
			hubtest.Write(t, root, name, text)
		}
		return root
	}
	train, test := rows(0, 100, 2), rows(100, 300, 2)
	spec, err := job.Decode("job.yaml", []byte("name: tiny\ndata: {format: table, train: a.csv, validation: {fraction: 0.1}, test: b.csv, target: y, columns: {y: category}}\n"+
		"model: [dense]\nloss: cross_entropy\nmetrics: [roc_auc]\noptimizer: sgd\nepochs: 1\nglobal_batch: 8"), nil)
	if err != nil {
		t.Fatal(err)
	}
	j, err := prepare.Outline(t.Context(), spec, write(files{"a.csv": train, "b.csv": test}))
	if err != nil {
		t.Fatal(err)
	}
	p, err := model.ProvenanceOf(j)
	if err != nil {
		t.Fatal(err)
	}

	for _, c := range []struct {
		change string
		now    files
		set    []string
		usage  bool
		want   string
	}{
		{"a class that the metric refuses", files{"a.csv": rows(0, 105, 3), "b.csv": test}, nil, false, "data.train has 105 records, expected 100"},
		{"other training rows", files{"a.csv": rows(0, 98, 2), "b.csv": test}, nil, false, "--set data.train=PATH"},
		{"other test rows", files{"a.csv": train, "b.csv": rows(100, 290, 2)}, nil, false, "--set data.test=PATH"},
		{"no test file", files{"a.csv": train}, nil, true, "found no file for data.test"},
		{"no test file, and other training rows", files{"a.csv": rows(0, 98, 2)}, nil, true, "found no file for data.test"},
		{"no training file", files{"b.csv": test}, nil, true, "found no file for data.train"},
		{"a mistyped name", files{"a.csv": train}, []string{"data.train=typo.csv"}, true, "--set data.train=typo.csv: no file matches this path; a relative path starts from --data-root"},
		{"a mistyped pattern", files{"a.csv": train}, []string{"data.test=c*.csv"}, true, "--set data.test=c*.csv: no file matches"},
		{"another table", files{"a.csv": "p,q\n1,2\n"}, []string{"data.train=a.csv"}, true, `has no column "y"`},
	} {
		v := Verification{Sources: provenance.Sources{Root: write(c.now), Files: c.set}, DataOnly: true}
		v.On.Log = io.Discard
		verdict, err := v.Run(t.Context(), &model.File{}, p)
		if err == nil {
			err = verdict.Err("model")
		}

		text := fmt.Sprint(err)
		blamesJob := strings.Contains(text, "model's job") || strings.Contains(text, model.Unnamed) || strings.Contains(text, "job file")
		if !strings.Contains(text, c.want) || usererr.IsUsage(err) != c.usage || blamesJob {
			t.Errorf("%s: got %v (usage: %v), want %q", c.change, err, usererr.IsUsage(err), c.want)
		}
	}
}
