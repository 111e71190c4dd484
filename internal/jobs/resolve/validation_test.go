package resolve_test

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/testing/hubtest"
)

func TestEarlyStoppingNeverChoosesByTheTestSet(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	for name, n := range map[string]int{"large.csv": 500, "small.csv": 50} {
		rows := "t,x,y\n"
		for i := range n {
			rows += fmt.Sprintf("%d,%d,%d\n", i, i*7919%1009, i%2)
		}
		hubtest.Write(t, root, name, rows)
	}
	marked := "x,y,split\n"
	for i := range 50 {
		marked += fmt.Sprintf("%d,%d,%s\n", i*7919%1009, i%2, []string{"test", "train"}[min(i%5, 1)])
	}
	hubtest.Write(t, root, "marked.csv", marked)
	const (
		training = "model: [flatten, dense]\nloss: mse\noptimizer: adam\nepochs: 2\nglobal_batch: 8\nearly_stop: {patience: 2}\n"
		table    = "data: {format: csv, train: large.csv, test: {fraction: 0.2}, target: y}\n" + training
		series   = "data: {format: series, train: large.csv, test: {last: 50}, time: t, target: y, window: 10}\n" + training
	)
	records := func(s *prepare.Split) int64 {
		if s == nil {
			return 0
		}
		return s.Manifest.Records
	}

	for name, c := range map[string]struct {
		text, overrides string
		want            [3]int64 // training, validation and test records
	}{
		"enough rows":              {table, "", [3]int64{360, 40, 100}},
		"a test file":              {table, "data.test=small.csv", [3]int64{450, 50, 50}},
		"no test set":              {table, "data.test=null", [3]int64{450, 50, 0}},
		"few rows":                 {table, "data.train=small.csv", [3]int64{40, 10, 0}},
		"few rows, a test file":    {table, "data.train=small.csv data.test=large.csv", [3]int64{50, 500, 0}},
		"few rows, a fold":         {table, "data.train=small.csv data.test={folds:5,fold:1}", [3]int64{36, 4, 10}},
		"few rows, a split column": {table, "data.train=marked.csv data.test=null", [3]int64{36, 4, 10}},
		"fixed batches":            {table, "shuffle=none data.test=small.csv", [3]int64{500, 50, 0}},
		"a series":                 {series, "", [3]int64{390, 50, 50}},
		"too short a series":       {series, "data.test.last=300", [3]int64{190, 300, 0}},
		"an automatic model":       {"data: {train: small.csv, target: y}\nearly_stop: {patience: 2}\n", "", [3]int64{40, 10, 0}},

		"its own validation set": {table, "data.validation.fraction=0.5", [3]int64{200, 200, 100}},
		"no early stopping":      {table, "early_stop=null", [3]int64{400, 0, 100}},
	} {
		t.Run(name, func(t *testing.T) {
			overrides := strings.Fields(c.overrides)
			for i := range overrides {
				overrides[i] = strings.ReplaceAll(overrides[i], ":", ": ")
			}
			j := resolved(t, root, c.text, overrides...)
			if got := [3]int64{records(j.Train), records(j.Validation), records(j.Test)}; got != c.want {
				t.Errorf("the splits have %v records, want %v", got, c.want)
			}

			text := j.Spec.File()
			if again := resolved(t, root, string(text)).Spec.File(); !bytes.Equal(again, text) {
				t.Errorf("resolving again changes\n%s\nto\n%s", text, again)
			}
		})
	}
}
