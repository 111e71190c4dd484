package search

import (
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/tracking/tune"
)

func TestSearchRefusesAnOptimizerThatThePlanMayReplace(t *testing.T) {
	const text = "name: job\ndata: {format: csv, train: a.csv, target: y}\nmodel: [dense]\nloss: mse\noptimizer: adamw\nepochs: 1\nglobal_batch: 8\n"
	for _, c := range []struct {
		adjust, field string
		refused       bool
	}{{"optimizer", "optimizer.adamw.lr", true}, {"lr", "optimizer.adamw.lr", false}, {"optimizer", "epochs", false}} {
		j := Job{File: "job.yaml", Text: []byte(text), Overrides: []string{"scale={machines: 2, adjust: [" + c.adjust + "]}"}}
		s, err := tune.Parse([]byte("search: {fields: {"+c.field+": [1, 2]}}"), 0, "")
		if err == nil {
			j.Resolved, err = j.Trial(nil)
		}
		if err != nil {
			t.Fatal(err)
		}
		if _, err := j.Check(s); (err != nil) != c.refused || c.refused && !strings.Contains(err.Error(), "remove optimizer from scale.adjust") {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
