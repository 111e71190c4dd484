package tuning

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/submission/jobfile"
	"github.com/lockstep-ml/lockstep/internal/testing/oserr"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
	"github.com/lockstep-ml/lockstep/pkg/job"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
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
		s := Tuning{File: jobfile.File{Path: file}}
		if _, _, err := s.prepare(t.Context()); err != nil {
			t.Fatal(err)
		}
		if _, err := s.job.Check(s.Plan); (err == nil) != ok || !ok && !strings.Contains(err.Error(), "loss, accuracy, recall_0, recall_1") {
			t.Errorf("metric %s: %v", metric, err)
		}
	}
}

// A missing file is one error, and not one for each trial.
func TestTuneRefusesAMissingFile(t *testing.T) {
	var log strings.Builder
	s := Tuning{File: jobfile.File{Path: filepath.Join(t.TempDir(), "job.yaml"), Content: []byte(`{name: t, data: {format: csv, train: absent.csv, target: y},
  model: [{dense: 1}], loss: mse, optimizer: adam, epochs: 2, global_batch: 8, search: {fields: {optimizer.adam.lr: [0.1, 0.01]}}}`)}}
	s.On.Local.Workers, s.On.Log = 1, &log
	if _, err := s.Run(t.Context()); !usererr.IsUsage(err) || !strings.Contains(err.Error(), "absent.csv: "+oserr.MissingData) || log.Len() > 0 {
		t.Errorf("error %v after printing %q", err, &log)
	}
}

// The study notices a change in any file that a trial may read.
func TestTuneDigests(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{"a.csv": "x,y\n1,2\n", "b.csv": "x,y\n1,3\n", "job.yaml": `{name: t, data: {format: csv, train: a.csv, target: y},
  model: [{dense: 1}], loss: mse, optimizer: adam, epochs: 2, global_batch: 8, search: {fields: {data.train: [a.csv, b.csv]}}}`} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	s := Tuning{File: jobfile.File{Path: filepath.Join(dir, "job.yaml")}}
	if _, _, err := s.prepare(t.Context()); err != nil {
		t.Fatal(err)
	}
	if digests, err := s.digests(t.Context()); err != nil || len(digests) != 2 {
		t.Errorf("digests %v, %v; want one for each file", digests, err)
	}
	if study := s.job.Study(s.Plan, 0); !study.IsBaseline([]string{"data.train=a.csv"}) || study.IsBaseline([]string{"data.train=b.csv"}) {
		t.Error("only a.csv is the job as it is")
	}
}

// The cluster gets the job as it was written, with the commit of its model, whichever form names that.
func TestSearchPinsModels(t *testing.T) {
	const data = "name: t\ndata: {format: csv, train: t.csv, target: y}\nmodel: "
	commit := "hf://a/b@" + strings.Repeat("1", 40)
	for _, model := range []string{"NAME", "{pretrained: NAME, mode: lora}", "[pretrained: 'NAME']", "{auto: {text_encoder: NAME}}"} {
		written, want := strings.Replace(model, "NAME", "hf://a/b@main", 1), strings.Replace(model, "NAME", commit, 1)
		var search Tuning
		search.job.Text, search.File.Overrides = []byte(data+written), []string{"model=" + written}
		base, err := search.job.Trial(nil)
		if err != nil {
			t.Fatal(err)
		}
		request := &pb.SubmitRequest{}
		search.unresolve(request, base, &job.Spec{Pretrained: []job.Pretrained{{Model: commit}}})
		got, errGot := job.Decode("job.yaml", request.JobYaml, request.Overrides)
		pinned, errPinned := job.Decode("job.yaml", []byte(data+want), nil)
		if err := errors.Join(errGot, errPinned); err != nil || !bytes.Equal(got.Canonical(), pinned.Canonical()) {
			t.Errorf("%s: the cluster gets %v (%v)", model, request, err)
		}
	}
}

func TestLocalSearchGetsAValidationSet(t *testing.T) {
	t.Chdir(t.TempDir())
	const text = `{name: t, data: {format: csv, train: t.csv, test: {fraction: 0.2}, target: y}, model: [dense], loss: mse,
  optimizer: adam, epochs: 2, global_batch: 8, search: {fields: {seed: [1, 2]}}}`
	for _, c := range []struct {
		rows                 int
		study                string
		wantSplit, wantAdded string
	}{
		{200, "", "validation", "data.validation={fraction: 0.1}"},
		{50, "", "validation", "data.validation={fraction: 0.2} data.test=null"},
		{200, `{"version": 1, "defaults": NEWEST, "search": "", "validated": true, "trials": [{"done": true}]}`, "validation", "data.validation={fraction: 0.1}"},
		{200, `{"version": 1, "defaults": NEWEST, "search": "", "trials": [{"done": true}]}`, "test", ""},
	} {
		for name, text := range map[string]string{"t.csv": "x,y\n" + numberedRows(c.rows), "study": strings.Replace(c.study, "NEWEST", fmt.Sprint(int(defaults.Newest)), 1), "job.yaml": text} {
			if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		s := Tuning{File: jobfile.File{Path: "job.yaml"}, StudyFile: "study"}
		s.On.Log = io.Discard
		if _, _, err := s.prepare(t.Context()); err != nil {
			t.Fatal(err)
		}

		if err := s.chooseBaseline(t.Context(), "."); err != nil {
			t.Fatal(err)
		}
		if added := strings.Join(s.File.Overrides, " "); s.Objective.Split != c.wantSplit || added != c.wantAdded {
			t.Errorf("%+v: trials get %q, and are ranked on the %s data", c, added, s.Objective.Split)
		}
	}
}

func numberedRows(n int) (rows string) {
	for i := range n {
		rows += fmt.Sprintf("%d,%d\n", i, i*i%97)
	}
	return rows
}
