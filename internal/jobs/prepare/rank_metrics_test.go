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

// The measured class must not depend on the evaluated records, in which the other class may be the rarer one.
func TestAveragePrecisionMeasuresTheRareClassOfTraining(t *testing.T) {
	root, table := t.TempDir(), "x,first,second\n"
	for i := range 100 {
		table += fmt.Sprintf("%d.5,%c,%c\n", i%7, "abbbbbbbbb"[i%10], "aaaaaaab"[i%8])
	}
	hubtest.Write(t, root, "t.csv", table)

	for target, want := range map[string]string{"first": "0", "second": "1", "[first, second]": "01"} {
		spec, err := job.Decode("job.yaml", []byte("name: j\ndata: {train: t.csv, target: "+target+"}\nmodel: auto\n"), nil)
		if err != nil {
			t.Fatal(err)
		}
		j, err := prepare.Resolve(t.Context(), spec, root)
		if err != nil {
			t.Fatal(err)
		}

		metrics := j.Spec.Net.Metrics
		for _, o := range j.Spec.Net.Outputs {
			metrics = append(metrics, o.Metrics...)
		}
		var got string
		for _, m := range metrics {
			if m.Kind == "average_precision" {
				got += fmt.Sprint(m.Fields["class"])
			}
		}
		if got != want {
			t.Errorf("target %s: the measured classes are %s, want %s", target, got, want)
		}
	}
}
