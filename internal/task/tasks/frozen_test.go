package tasks

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/task"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

func TestFrozenJobsUseEveryTask(t *testing.T) {
	files, err := filepath.Glob("../../testing/e2e/testdata/frozen/jobs/*.yaml")
	if err != nil {
		t.Fatal(err)
	}

	used := map[int]bool{}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		spec, err := job.Decode(file, text, nil)
		if err != nil {
			t.Fatal(err)
		}
		used[slices.IndexFunc(all(), func(candidate task.Task) bool { return candidate.Is(spec) })] = true
	}

	for i := range all() {
		if !used[i] {
			t.Errorf("no frozen job has the task all()[%d]; add one to internal/testing/e2e/testdata/frozen/sources.sh", i)
		}
	}
}
