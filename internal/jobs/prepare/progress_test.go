package prepare_test

import (
	"regexp"
	"slices"
	"sync"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/testing/hubtest"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// A user reads the progress, and knows files and models by their names, not by the fields of the resolved job.
func TestProgressNamesFilesAndNoFields(t *testing.T) {
	root := t.TempDir()
	hubtest.Serve(t, map[string]string{"owner/bert": hubtest.Folder(t, "bert")})
	hubtest.Write(t, root, "t.csv", "text,label\nw4 w5,a\nw6 w7,b\nw4 w8,a\nw9 w7,b\n")
	field := regexp.MustCompile(`\b(data|start)\.[a-z]|model\[|@`)
	const data = "name: j\ndata: {format: csv, train: t.csv, target: label, columns: {text: text, label: category}}\n"
	for rest, want := range map[string]string{
		"model: hf://owner/bert": "reading hf://owner/bert",
		"model: auto":            "choosing a model for the training data",
		"model: hf://owner/bert\nstart: {weights: old.safetensors}": "reading hf://owner/bert and old.safetensors",
	} {
		spec, err := job.Decode("job.yaml", []byte(data+rest), nil)
		noError(t, err)
		var mu sync.Mutex
		var reports []string
		ctx := progress.With(t.Context(), func(doing string, _, _ int64) {
			mu.Lock()
			defer mu.Unlock()
			reports = append(reports, doing)
		})
		_, err = prepare.New(ctx, spec, root) // the report precedes the error of a missing file
		if !slices.Contains(reports, want) || slices.ContainsFunc(reports, field.MatchString) {
			t.Errorf("%s: reports %q, want %q and no field (error: %v)", rest, reports, want, err)
		}
	}
}
