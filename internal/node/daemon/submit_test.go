package daemon

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/pkg/client"
	"github.com/lockstep-ml/lockstep/pkg/worker"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

func TestReusedRequest(t *testing.T) {
	c := newNodes(t)
	r := &pb.SubmitRequest{JobYaml: []byte(doubles), DataRoot: c.dir}
	submit := func(setting, wantJob, wantErr string) {
		t.Helper()
		r.Overrides = []string{setting}
		answer, err := c.Submit(t.Context(), r)
		if answer.GetJobId() != wantJob || !strings.Contains(fmt.Sprint(err), wantErr) {
			t.Fatalf("%s: job %q, %v; want %q, %s", setting, answer.GetJobId(), err, wantJob, wantErr)
		}
	}
	submit("seed=1", "doubles-1", "")
	submit("seed=1", "doubles-1", "")
	submit("seed=2", "doubles-2", "")
	r.RequestId = "mine"
	submit("seed=3", "doubles-3", "")
	submit("seed=4", "", "already used for job doubles-3")
	if _, err := c.Cancel(t.Context(), "doubles-3"); err != nil {
		t.Fatal(err)
	}
	submit("seed=3", "doubles-3", "")
	if err := os.WriteFile(filepath.Join(c.dir, "t.csv"), []byte("x,y\n"+strings.Repeat("1,2\n2,4\n3,7\n", 800)), 0o600); err != nil {
		t.Fatal(err)
	}
	submit("seed=3", "", "already used for job doubles-3")
}

// Older clients send the URL along with the setting that replaces it.
func TestSettingsAreStoredWithoutCredentials(t *testing.T) {
	c := newNodes(t)
	j, err := c.Job(t.Context(), c.submit("data.train=https://host.test/t.csv?sig=1", "data.train=t.csv"))
	if err != nil || j.Settings[0] != "data.train=https://host.test/t.csv" {
		t.Errorf("%q, %v", j.GetSettings(), err)
	}
}

func TestWindowsPaths(t *testing.T) {
	c := newNodes(t)
	file := filepath.Join(c.dir, "t.csv")
	if _, err := c.AddData(t.Context(), "small", map[string]string{"data/t.csv": file}, nil); err != nil {
		t.Fatal(err)
	}
	c.submit("data.name=small", `data.train=data\t.csv`)
	r := &pb.SubmitRequest{JobYaml: []byte(doubles), DataRoot: `Q:\me`, Overrides: []string{`data.train=.\t.csv`}}
	_, err := c.Submit(t.Context(), r)
	if refusal, ok := errors.AsType[*client.Error](err); !ok || !refusal.DataMissing {
		t.Errorf("%v, want a request for the data", err)
	}
	if r.DataRoot, err = c.SendData(t.Context(), c.dir, []string{file}, nil); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Submit(t.Context(), r); err != nil {
		t.Error(err)
	}
}

// A folder named "Q:" stands in for a drive, so that the upload is that of a Windows client.
func TestUploadFromADrive(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("every upload comes from a drive")
	}
	c := newNodes(t)
	c.worker(worker.Config{ID: "w1"})
	t.Chdir(c.dir)
	if err := errors.Join(os.MkdirAll("Q:/me/data", 0o700), os.Link("t.csv", "Q:/me/data/t.csv")); err != nil {
		t.Fatal(err)
	}
	root, err := c.SendData(t.Context(), "Q:/me", []string{"Q:/me/data/t.csv"}, nil)
	if err != nil {
		t.Fatal(err)
	}
	answer, err := c.Submit(t.Context(), &pb.SubmitRequest{JobYaml: []byte(doubles), DataRoot: root,
		Overrides: []string{`data.train=data\t.csv`, `data.test=Q:\me\data\t.csv`, "epochs=1", "workers.min=1"}})
	if err != nil {
		t.Fatal(err)
	}
	var last *pb.Job
	err = c.Watch(t.Context(), answer.JobId, func(r *pb.WatchResponse) error {
		last = cmp.Or(r.Job, last)
		return nil
	})
	if err != nil || last.State != pb.JobState_JOB_STATE_SUCCEEDED {
		t.Errorf("%s: %s, %v", last.GetState(), last.GetReason(), err)
	}
}
