package cli

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"google.golang.org/grpc"
)

// Users with a running cluster may give train its address.
func TestTrainOnARunningCluster(t *testing.T) {
	for _, flag := range []string{"-c", "--coordinators"} {
		if _, err := typed(t, "train", "job.yaml", flag, "10.0.0.1:7400"); err == nil || !strings.Contains(err.Error(), "`lockstep submit FILE --watch -c HOST:PORT`") {
			t.Errorf("%s: %v", flag, err)
		}
	}
}

// Commands that read files of this machine say what to do with a named dataset.
func TestNamedDataOnThisMachine(t *testing.T) {
	job := filepath.Join(t.TempDir(), "job.yaml")
	text := "name: x\ndata: {name: clothes, format: csv, train: t.csv, target: y}\nmodel: [dense: 1]\nloss: mse\noptimizer: sgd\nepochs: 1\nglobal_batch: 8\n"
	if err := os.WriteFile(job, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, command := range []string{"train", "validate", "data", "tune"} {
		_, err := typed(t, command, job)
		if err == nil || !strings.Contains(err.Error(), "job.yaml:2:14: data.name: the dataset clothes is stored on a cluster") || !strings.Contains(err.Error(), "`data.name: null`") ||
			!strings.Contains(err.Error(), "--data-root DIR") {
			t.Errorf("%s: %v", command, err)
		}
	}
	if _, err := typed(t, "validate", job, "--set", "data.name=null"); err == nil || !strings.Contains(err.Error(), "t.csv") {
		t.Errorf("without the name, the file is one of this machine: %v", err)
	}
	for args, want := range map[string]string{
		"add Clothes x":   `"Clothes" is not a valid dataset name`,
		"add clothes@2 x": "the cluster numbers the versions itself",
		"add clothes":     "requires at least 2 arg",
		"remove clothes@": "versions are numbers from 1",
		"lst":             "did you mean `lockstep data list`?",
	} {
		if _, err := typed(t, append([]string{"data"}, strings.Fields(args)...)...); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", args, err, want)
		}
	}
}

// A cluster of an earlier release has no named datasets.
func TestDataOnAnOlderCluster(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	old := grpc.NewServer()
	ended := make(chan error, 1)
	go func() { ended <- old.Serve(l) }()
	defer func() {
		old.Stop()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	}()
	if _, err := typed(t, "data", "list", "-c", l.Addr().String()); err == nil || !strings.Contains(err.Error(), "the cluster runs an older release") {
		t.Error(err)
	}
}
