package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// A metric that epochs do not report by this name is refused before the search.
func TestTuneMetric(t *testing.T) {
	file := filepath.Join(t.TempDir(), "job.yaml")
	text := `{name: t, data: {format: csv, train: t.csv, target: y, columns: {y: category}}, model: [{dense: 2}], loss: cross_entropy,
  optimizer: adam, epochs: 2, global_batch: 8, metrics: [accuracy, {recall: {class: 0}}, {recall: {class: 1}}],
  search: {metric: METRIC, fields: {optimizer.adam.lr: [0.1, 0.01]}}}`
	for metric, ok := range map[string]bool{"loss": true, "accuracy": true, "recall_1": true, "recall": false, "accuracy_1": false, "f1": false} {
		if err := os.WriteFile(file, []byte(strings.Replace(text, "METRIC", metric, 1)), 0o600); err != nil {
			t.Fatal(err)
		}
		tuning := tuning{file: jobFile{path: file}}
		tuning.cluster.Workers = 1
		if err := tuning.prepare(t.Context()); (err == nil) != ok || !ok && !strings.Contains(err.Error(), "loss, accuracy, recall_0, recall_1") {
			t.Errorf("metric %s: %v", metric, err)
		}
	}
}

// The job file that a search writes finds its data, wherever it was written.
func TestWrittenJobFindsItsData(t *testing.T) {
	for _, c := range []struct{ root, out, want string }{
		{"", "/jobs/job.best.yaml", ""},
		{"", "/tmp/best.yaml", " --data-root /jobs"},
		{"/data", "/jobs/job.best.yaml", " --data-root /data"},
	} {
		search := tuning{file: jobFile{path: "/jobs/job.yaml", dataRoot: c.root}, out: c.out}
		if got := search.rootFlag(); got != c.want {
			t.Errorf("data root %q, job file %s: flag %q, want %q", c.root, c.out, got, c.want)
		}
	}
}
