package model

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

func TestOlderModelsWarnOfDurations(t *testing.T) {
	dir := t.TempDir()
	array := func(unit string) string {
		header, path := "{'descr': [('wait', '<m8["+unit+"]'), ('y', '<i8')], 'fortran_order': False, 'shape': (2,)}\n", filepath.Join(dir, unit+".npy")
		noError(t, os.WriteFile(path, []byte("\x93NUMPY\x01\x00"+string(rune(len(header)))+"\x00"+header+strings.Repeat("\x00", 32)), 0o644))
		return path
	}
	const parquet, sheet = "../../internal/data/dataset/testdata/random/1-pandas.parquet", "../../internal/data/dataset/testdata/tables/times.xlsx"
	for _, c := range []struct {
		file, input, target string
		edition, want       int
	}{
		{array("ms"), "wait", "y", 5, 1},
		{array("ms"), "wait", "y", 6, 0},
		{array("s"), "wait", "y", 5, 0},
		{parquet, "duration_ns", "number_int8", 5, 1},
		{parquet, "number_int16", "number_int8", 5, 0},
		{sheet, "wait", "y", 5, 1},
	} {
		noError(t, os.WriteFile(filepath.Join(dir, "t.csv"), []byte(c.input+","+c.target+"\n1,2\n3,4\n"), 0o644))
		text := fmt.Sprintf("name: x\ndata: {format: csv, train: t.csv, missing: mean, target: %s}\nmodel: [dense]\nloss: mse\noptimizer: sgd\nepochs: 1\nglobal_batch: 1\nlanes: 1\n", c.target)
		spec, err := job.Decode("job.yaml", []byte(text), nil)
		noError(t, err)
		j, err := prepare.New(t.Context(), spec, dir)
		noError(t, err)
		m, err := New(Parts{Job: j.Spec, Data: j.Train.Manifest, Provenance: &Provenance{Edition: c.edition}}, Options{Threads: 1})
		noError(t, err)
		defer m.Close()
		count := func(w []dataset.Warning) int {
			return strings.Count(fmt.Sprint(w), "durations are read in the unit of the file")
		}
		predicted := 0
		for p, err := range m.PredictFile(t.Context(), c.file) {
			noError(t, err)
			predicted += count(p.Warnings)
		}
		if predicted != c.want {
			t.Errorf("%+v: %d warnings of predictions", c, predicted)
		}
		if c.file == sheet {
			continue // it has no target
		}
		e, err := m.EvaluateFiles(t.Context(), dataset.Files{Path: c.file})
		noError(t, err)
		if count(e.Warnings) != c.want {
			t.Errorf("%+v: the evaluation warns %v", c, e.Warnings)
		}
	}
}
