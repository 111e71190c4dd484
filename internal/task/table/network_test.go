package table

import (
	"fmt"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/profile"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

func TestSizeOfTables(t *testing.T) {
	for _, c := range []struct {
		records   int
		set, want string
	}{
		{500, "", "32 in 4 lanes, lr 0.005, 60 epochs"},
		{500, "lanes=64", "64 in 64 lanes, lr 0.0071, 84 epochs"},
		{15_000, "", "128 in 4 lanes, lr 0.01, 33 epochs"},
		{15_000, "lanes=2", "128 in 2 lanes, lr 0.01, 33 epochs"},
		{15_000, "lanes=16", "256 in 16 lanes, lr 0.014, 47 epochs"},
		{15_000, "lanes=64", "512 in 64 lanes, lr 0.02, 66 epochs"},
		{70_000, "", "256 in 8 lanes, lr 0.01, 14 epochs"},
		{100_000, "", "512 in 16 lanes, lr 0.01, 20 epochs"},
		{3e6, "", "2048 in 64 lanes, lr 0.02, 3 epochs"},
	} {
		spec, err := job.Decode("job.yaml", []byte("name: auto\ndata: {train: t.csv, target: churn}\n"), strings.Fields(c.set))
		if err != nil {
			t.Fatal(err)
		}
		a := &auto{AutoJob: &draft.AutoJob{Draft: draft.Draft{Spec: spec}, Table: &profile.Table{}}}
		a.SetTraining((&tableNet{auto: a, records: c.records, macs: 1}).training(), c.records)
		if spec, err = a.Apply(); err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprintf("%d in %d lanes, lr %v, %d epochs", spec.GlobalBatch, spec.Lanes, spec.Net.Optimizer.Fields["lr"], spec.Epochs); got != c.want {
			t.Errorf("%d rows, %s: %s, want %s", c.records, c.set, got, c.want)
		}
	}
}
