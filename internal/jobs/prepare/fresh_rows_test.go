package prepare_test

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/hubtest"
)

// With one rounded input, two unrelated tables share most of their values by chance.
func TestFreshRowsWithOneInputAreNotTakenForTrainedRows(t *testing.T) {
	root, r := t.TempDir(), rand.New(rand.NewPCG(1, 2))
	for _, name := range []string{"spring.csv", "autumn.csv"} {
		rows := "age,late\n"
		for range 600 {
			rows += fmt.Sprintf("%.1f,%t\n", 30*r.Float64(), r.IntN(2) == 0)
		}
		hubtest.Write(t, root, name, rows)
	}
	_, first := submit(t, root, "name: job\ndata: {train: spring.csv, target: late}\nmodel: auto\n")
	trainTo(t, first, 1, "first.safetensors")

	if next, _ := submit(t, root, "name: job\ndata: autumn.csv\nmodel: first.safetensors\n"); next.Test == nil {
		t.Error("the continued job has no test set")
	}
}
