package prepare_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/testing/hubtest"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

func TestAutomaticJobsReportRankMetrics(t *testing.T) {
	root, table := t.TempDir(), "text,rare,even,score\n"
	for i := range 100 {
		table += fmt.Sprintf("w%d w%d w%d,%t,%t,%d.5\n", 4+i%5, 10+i%7, 20+i%11, i%10 == 0, i%3 == 0, i)
	}
	hubtest.Write(t, root, "t.csv", table)

	for _, c := range []struct{ target, more, want string }{
		{"rare", "model: auto", "average_precision"},
		{"rare", "model: auto\nversion: \"0.11\"", ""},
		{"even", "model: auto", ""},
		{"score", "model: auto", ""},
	} {
		text := "name: j\ndata: {train: t.csv, columns: {text: text}, target: " + c.target + "}\n" + c.more + "\n"
		spec, err := job.Decode("job.yaml", []byte(text), nil)
		if err == nil {
			spec, _, err = prepare.Complete(t.Context(), spec, root)
		}
		if err != nil {
			t.Fatal(err)
		}
		for _, metric := range []string{"average_precision", "spearman"} {
			if has := slices.ContainsFunc(spec.Net.Metrics, func(n nn.Node) bool { return n.Kind == metric }); has != (metric == c.want) {
				t.Errorf("target %s with %q: reports %s: %v", c.target, c.more, metric, has)
			}
		}
	}
}
