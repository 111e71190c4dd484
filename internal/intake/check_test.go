package intake

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/lockstep-ml/lockstep/internal/base/child"
	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/testing/hubtest"
	"github.com/lockstep-ml/lockstep/internal/testing/oserr"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

const digits = "../../examples/digits"

func digitsRequest(t *testing.T, overrides ...string) *pb.SubmitRequest {
	t.Helper()
	root, err := filepath.Abs(digits)
	if err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(digits + "/job.yaml")
	if err != nil {
		t.Fatal(err)
	}
	return &pb.SubmitRequest{JobYaml: text, FileName: "job.yaml", DataRoot: root, Overrides: overrides}
}

func TestSubmissionHasAllThatWorkersNeed(t *testing.T) {
	op, err := submission(context.Background(), job.Reader{}, digitsRequest(t, "global_batch=30", "lanes=7", "workers.max=3", "epochs=2"), nil)
	if err != nil {
		t.Fatal(err)
	}
	train, err := shard.Decode(op.TrainManifest)
	if err != nil {
		t.Fatal(err)
	}
	if op.Records != train.Records || op.StepsPerEpoch != (train.Records+29)/30 || op.Lanes != 7 || op.MaxWorkers != 3 || op.Epochs != 2 || op.Parameters == 0 {
		t.Errorf("%d records of %d, %d steps, %d lanes, %d workers, %d epochs, %d parameters",
			op.Records, train.Records, op.StepsPerEpoch, op.Lanes, op.MaxWorkers, op.Epochs, op.Parameters)
	}
	var about prepare.About
	if err := json.Unmarshal(op.About, &about); err != nil || len(about.Layers) == 0 || about.Data.Train.Records != op.Records {
		t.Errorf("about the job: %+v, %v", about, err)
	}
	if _, err := shard.Decode(op.TestManifest); err != nil {
		t.Errorf("test manifest: %v", err)
	}
	if again, err := submission(context.Background(), job.Reader{}, digitsRequest(t), nil); err != nil || len(op.Token) != 5 || again.Token == op.Token {
		t.Errorf("tokens %q and %q, want two random ones; %v", op.Token, again.Token, err)
	}
	spec, err := job.Decode("again", op.Spec, nil)
	if err != nil || spec.GlobalBatch != 30 {
		t.Errorf("the canonical job lost its overrides: %v", err)
	}
}

// The job records the checksum of the file with the start weights, so that no worker
// starts from another file.
func TestSubmissionPinsTheWeights(t *testing.T) {
	var file bytes.Buffer
	bias := safetensors.Tensor{Name: "logits.bias", Shape: []int{10}, F32: make([]float32, 10)}
	if err := safetensors.Write(&file, []safetensors.Tensor{bias}, nil); err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), "w.safetensors")
	if err := os.WriteFile(path, file.Bytes(), 0o600); err != nil {
		t.Fatal(err)
	}
	op, err := submission(context.Background(), job.Reader{}, digitsRequest(t, "start.weights="+path), nil)
	if err != nil {
		t.Fatal(err)
	}
	if len(op.Notes) != 2 || !strings.HasPrefix(op.Notes[0], "start: 1 of 8 tensors") || !strings.Contains(op.Notes[1], "logits.weight") {
		t.Errorf("notes %q", op.Notes)
	}
	spec, err := job.Decode("again", op.Spec, nil)
	if err != nil || spec.Start.SHA256 != fmt.Sprintf("%x", sha256.Sum256(file.Bytes())) {
		t.Errorf("the canonical job: %v, %v", spec, err)
	}
	_, err = submission(context.Background(), job.Reader{}, digitsRequest(t, "start.weights="+path, "model[8].dense.units=7"), nil)
	if err == nil {
		t.Error("a bias of another shape was accepted")
	}
}

func TestSubmissionErrorsNameTheField(t *testing.T) {
	for override, want := range map[string]string{
		"lanez=3":          "lanez",
		"global_batch=2":   "--set global_batch=2: global_batch: 2 is less than the 8 lanes",
		"data.train=gone":  "data.train",
		"model=[dense: 3]": "--set model=[dense: 3]: model[0].dense: dense works on vectors, but its input has shape (1, 28, 28)",
	} {
		_, err := submission(context.Background(), job.Reader{}, digitsRequest(t, override), nil)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", override, err, want)
		}
	}
	r := digitsRequest(t)
	r.DataRoot = t.TempDir()
	if _, err := submission(context.Background(), job.Reader{}, r, nil); err == nil || !strings.HasPrefix(err.Error(), "job.yaml:") || !strings.Contains(err.Error(), r.DataRoot) {
		t.Errorf("missing files: %v", err)
	}
}

// If a user's own layer panics while it is fitted, the job gets an error and the log the
// stack.
func TestPanicInACheckedJob(t *testing.T) {
	bad := nn.LayerKind{Entry: nn.Entry{Name: "bad", Summary: "panics"}, Fit: func(*nn.Site) nn.Fitted { panic("boom") }}
	core, logged := observer.New(zap.ErrorLevel)
	in := New(nn.Kinds{Layers: []nn.LayerKind{bad}}, child.Config{}, time.Minute, zap.New(core))
	_, err := in.Check(t.Context(), Request{Job: digitsRequest(t, "model=[bad]"), Files: Files{Local: true}})
	if want := "job.yaml: panic: boom, while "; err == nil || !strings.HasPrefix(err.Error(), want) {
		t.Errorf("%v, want %s", err, want)
	}
	if all := logged.All(); len(all) != 1 || !strings.Contains(fmt.Sprint(all[0].ContextMap()["stack"]), "TestPanicInACheckedJob") {
		t.Errorf("logged %v", all)
	}
}

func TestHugeModelConfigStaysOutOfTheLog(t *testing.T) {
	root := hubtest.Folder(t, "bert")
	hubtest.Write(t, root, "texts.csv", hubtest.Texts(12))
	r := &pb.SubmitRequest{DataRoot: root, JobYaml: []byte(`name: tiny
data: {format: csv, train: texts.csv, target: category, columns: {text: text, category: category}}
model: ./
`)}
	if _, err := submission(t.Context(), job.Reader{}, r, nil); err != nil {
		t.Fatal(err)
	}
	hubtest.Edit(t, root, "config.json", map[string]any{"notes": strings.Repeat("x", 200<<10)})
	if _, err := submission(t.Context(), job.Reader{}, r, nil); err == nil || !strings.Contains(err.Error(), "but the limit is") {
		t.Errorf("%.300v", err)
	}
}

func TestSubmissionRefusesRelativeRoots(t *testing.T) {
	r := digitsRequest(t)
	r.DataRoot = "examples/digits"
	if _, err := submission(context.Background(), job.Reader{}, r, nil); err == nil || !strings.Contains(err.Error(), "absolute") {
		t.Errorf("got %v", err)
	}
	r.DataRoot = ""
	if _, err := submission(context.Background(), job.Reader{}, r, nil); err == nil || !strings.Contains(err.Error(), oserr.MissingData+": "+filepath.FromSlash("/data/train")) {
		t.Errorf("got %v", err)
	}
	if _, err := submission(context.Background(), job.Reader{}, &pb.SubmitRequest{}, nil); err == nil || !strings.HasPrefix(err.Error(), "job.yaml:1:1") {
		t.Errorf("got %v", err)
	}
}

func TestPatternLacksFilesOnlyWithoutMatches(t *testing.T) {
	root := t.TempDir()
	hubtest.Write(t, root, "part-1.csv", "x,y\n1,2\n")
	for name, want := range map[string]bool{"part-1.csv": false, "part-*.csv": false, "part-2.csv": true, "other-*.csv": true, "other/*.csv": true} {
		r := &pb.SubmitRequest{FileName: "job.yaml", DataRoot: root, JobYaml: fmt.Appendf(nil, "name: a\ndata: {train: %q, target: y}\n", name)}
		if got := lacksFiles(t.Context(), job.Reader{}, r); got != want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}

// A worker of release 0.11 would refuse the start model, and so fail the job.
func TestSubmissionNeedsWorkersThatCanReadItsStartModel(t *testing.T) {
	for reader, want := range map[string]uint32{"0.5": 0, "0.12": 14} {
		var file bytes.Buffer
		bias := safetensors.Tensor{Name: "logits.bias", Shape: []int{10}, F32: make([]float32, 10)}
		if err := safetensors.Write(&file, []safetensors.Tensor{bias}, map[string]string{"lockstep.reader": reader}); err != nil {
			t.Fatal(err)
		}
		path := filepath.Join(t.TempDir(), "w.safetensors")
		if err := os.WriteFile(path, file.Bytes(), 0o600); err != nil {
			t.Fatal(err)
		}

		op, err := submission(t.Context(), job.Reader{}, digitsRequest(t, "start.weights="+path), nil)
		if err != nil {
			t.Fatal(err)
		}
		if op.MinLevel != want {
			t.Errorf("with a model for release %s, the job needs level %d, want %d", reader, op.MinLevel, want)
		}
	}
}
