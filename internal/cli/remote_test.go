package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/history/runlog"
	"github.com/lockstep-ml/lockstep/internal/submission/jobfile"
	"github.com/lockstep-ml/lockstep/pkg/job"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// A job can have files on a web server and on this machine, and an address as its data root.
func TestRemoteData(t *testing.T) {
	home, served, own := t.TempDir(), t.TempDir(), t.TempDir()
	t.Setenv("HOME", home)
	t.Setenv("XDG_CACHE_HOME", home)
	t.Setenv("LocalAppData", home)
	for _, file := range []string{served + "/train.csv", own + "/test.csv"} {
		if err := os.WriteFile(file, []byte("x,y\n1,a\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	server := httptest.NewServer(http.FileServer(http.Dir(served)))
	defer server.Close()
	for _, c := range []struct{ train, test, root string }{
		{server.URL + "/train.csv", "test.csv", own},
		{"{path: " + server.URL + "/train.csv, take: 1}", own + "/test.csv", ""},
		{"train.csv", own + "/test.csv", server.URL},
	} {
		file := filepath.Join(t.TempDir(), "job.yaml")
		text := `{name: t, data: {format: csv, train: TRAIN, test: TEST, target: y, columns: {y: category}}, model: [{dense: 2}],
  loss: cross_entropy, optimizer: adam, epochs: 1, global_batch: 8}`
		text = strings.NewReplacer("TRAIN", c.train, "TEST", c.test).Replace(text)
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		f := jobfile.File{Path: file, DataRoot: c.root, Overrides: []string{"epochs=2"}}
		spec, request, err := f.Read(t.Context())
		if err != nil {
			t.Fatalf("%+v: %v", c, err)
		}
		files, err := spec.Data.FilesBelow(t.Context(), request.GetDataRoot())
		if err != nil || len(files) != 2 || !slices.Contains(files, filepath.Join(own, "test.csv")) || !f.Fetched {
			t.Errorf("%+v: files %v, %v", c, files, err)
		}
		if !slices.Equal(f.Overrides, []string{"epochs=2"}) {
			t.Errorf("%+v: the user's settings are now %v", c, f.Overrides)
		}
	}
}

func TestCredentialsInURLsStayLocal(t *testing.T) {
	home := t.TempDir()
	t.Setenv("HOME", home)
	t.Setenv("XDG_CACHE_HOME", home)
	t.Setenv("LocalAppData", home)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, password, _ := r.BasicAuth(); password != "T0KEN" || r.URL.RawQuery != "sig=T0KEN" {
			w.WriteHeader(http.StatusForbidden)
		}
		fmt.Fprint(w, "x,y\n1,2\n3,4\n")
	}))
	defer server.Close()
	host := strings.Replace(server.URL, "//", "//me:T0KEN@", 1)
	signed := host + "/t.csv?sig=T0KEN"
	inspect := func(_ context.Context, r *pb.SubmitRequest) error {
		if strings.Contains(r.String(), "T0KEN") {
			t.Errorf("the cluster gets %v", r)
		}
		return nil
	}
	for train, f := range map[string]jobfile.File{
		"'" + signed + "', ": {},
		"'" + signed + "',":  {},
		"other.csv, ":        {Overrides: []string{"data.train=" + signed}},
		"t.csv, ":            {DataRoot: host + "?sig=T0KEN"},
	} {
		f.Path, f.Permit = filepath.Join(home, "job.yaml"), inspect
		text := "{name: t, data: {format: csv, train: " + train + "target: y}, model: [dense: 1], loss: mse, optimizer: sgd, epochs: 1, global_batch: 8}"
		if err := os.WriteFile(f.Path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		_, r, err := f.Read(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		spec, err := job.Decode(r.FileName, r.JobYaml, r.Overrides)
		if err == nil {
			_, err = spec.Data.FilesBelow(t.Context(), r.DataRoot)
		}
		if err := errors.Join(err, inspect(t.Context(), r)); err != nil {
			t.Errorf("train: %s: %v", train, err)
		}
	}
	log := runlog.Folder(home).Keep("t", "", []string{"data.train=" + signed}, io.Discard)
	defer log.End(t.Context(), nil, nil, "")
	log.Update(&pb.Job{Id: "t-1"}, nil)
	found, _ := filepath.Glob(filepath.Join(home, "t-*", "run.json"))
	if len(found) != 1 {
		t.Fatalf("runs: %v", found)
	}
	if run, err := os.ReadFile(found[0]); !strings.Contains(string(run), server.URL+`/t.csv"`) {
		t.Errorf("the run has %s, %v", run, err)
	}
}
