package cli

import (
	"bytes"
	"encoding/json"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/grpc"

	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

func TestGather(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{"a/train.csv", "a/pictures/1.png", "a/.hidden/x", "a/.DS_Store", "b/train.csv", "empty/.x"} {
		file := filepath.Join(dir, filepath.FromSlash(name))
		if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(file, nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Symlink(filepath.Join(dir, "a"), filepath.Join(dir, "b", "link")); err != nil {
		t.Skip("this system makes no links:", err)
	}
	for _, c := range []struct{ paths, want, problem string }{
		{"a", "pictures/1.png train.csv", ""},
		{"a/", "pictures/1.png train.csv", ""},
		{"a/train.csv", "train.csv", ""},
		{"a/pictures b/train.csv", "pictures/1.png train.csv", ""},
		{"a/train.csv b/train.csv", "", "have the same name"},
		{"b", "", "link is neither a file nor a link to one"},
		{"empty", "", "has no files"},
		{"absent", "", "absent"},
	} {
		var paths []string
		for _, p := range strings.Fields(c.paths) {
			paths = append(paths, filepath.Join(dir, filepath.FromSlash(p)))
		}
		files, err := gather(t.Context(), paths, io.Discard)
		if c.problem != "" {
			if err == nil || !strings.Contains(err.Error(), c.problem) {
				t.Errorf("%s: %v, want %q", c.paths, err, c.problem)
			}
			continue
		}
		want := map[string]bool{}
		for _, name := range strings.Fields(c.want) {
			want[name] = true
		}
		got := map[string]bool{}
		for name := range files {
			got[name] = true
		}
		if diff := cmp.Diff(want, got); diff != "" || err != nil {
			t.Errorf("%s: %v\n%s", c.paths, err, diff)
		}
	}
}

func TestListData(t *testing.T) {
	all := []*pb.DataVersion{{Name: "clothes", Version: 2, Files: 1200, Bytes: 3 << 20, AddedBy: "sue", Jobs: []string{"a-1", "b-2"}}, {Name: "flats", Version: 1, Files: 1, Bytes: 7}}
	var out bytes.Buffer
	if err := listData(&out, all, false); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"clothes@2", "1,200", "3.0 MiB", "sue", "a-1 b-2", "flats@1"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("no %q in:\n%s", want, &out)
		}
	}
	out.Reset()
	var views []map[string]any
	if err := listData(&out, all, true); err != nil || json.Unmarshal(out.Bytes(), &views) != nil || len(views) != 2 || views[0]["version"] != 2.0 {
		t.Errorf("%v: %s", err, &out)
	}
}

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
		if err == nil || !strings.Contains(err.Error(), "job.yaml:2:14: data.name: clothes is a dataset of a cluster") || !strings.Contains(err.Error(), "--set data.name=null --data-root DIR") {
			t.Errorf("%s: %v", command, err)
		}
	}
	if _, err := typed(t, "validate", job, "--set", "data.name=null"); err == nil || !strings.Contains(err.Error(), "t.csv") {
		t.Errorf("without the name, the file is one of this machine: %v", err)
	}
	for args, want := range map[string]string{
		"add Clothes x":   `"Clothes" is not a name`,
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
