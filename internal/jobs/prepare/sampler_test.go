package prepare

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/pkg/job"
)

const lossOfEight = "loss={composed: {name: total, like: raw, layers: [{subtract: {from: [output, target]}}], batch: [{records: 8, layers: [flatten, reduce]}]}}"

func TestBatchLossIsCheckedAgainstTheData(t *testing.T) {
	root := t.TempDir()
	for _, n := range []int{4, 16, 20} {
		if err := os.WriteFile(filepath.Join(root, fmt.Sprint(n, ".csv")), []byte("x,w,y\n"+strings.Repeat("1.5,1,2.5\n2.5,2,0.5\n", n/2)), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	const text = "name: job\ndata: {format: csv, train: 16.csv, target: y}\nmodel: [dense: 1]\noptimizer: sgd\nglobal_batch: 8\nepochs: 2\n"
	for set, want := range map[string]string{
		"data.test=20.csv":                                         "",
		"data.train=20.csv drop_last=true":                         "",
		"data.train=20.csv steps=2":                                "",
		"data.train=20.csv loss.composed.batch[0].records=0":       "",
		"data.train=20.csv":                                        "set drop_last",
		"global_batch=16":                                          "a training batch has 16 records",
		"data.test=4.csv":                                          "data.test: the first test batch has 4",
		"data.validation=4.csv":                                    "data.validation: the first validation batch has 4",
		"data.train=20.csv data.test.fraction=0.2 data.refit=true": "last batch of the final training on all records has 4",
		"data.weight=w":                                            "part of the target",
	} {
		spec, err := job.Decode("job.yaml", []byte(text), append([]string{lossOfEight}, strings.Fields(set)...))
		if err == nil {
			_, err = Resolve(t.Context(), spec, root)
		}
		if (err == nil) != (want == "") || !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %q", set, err, want)
		}
	}
}
