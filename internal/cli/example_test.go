package cli

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/examples"
	"github.com/lockstep-ml/lockstep/internal/testing/hubtest"
	"github.com/lockstep-ml/lockstep/internal/testing/oserr"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
)

// An example that comes with its data is complete: its job passes the check. The others need
// only data.
func TestExamplesAreWhole(t *testing.T) {
	tier.From(t, tier.CI)
	const encoder = "sentence-transformers/all-MiniLM-L6-v2"
	hubtest.Serve(t, map[string]string{encoder: hubtest.Folder(t, "bert")})
	t.Chdir(t.TempDir())
	all, err := examples.List()
	if err != nil || len(all) < 20 {
		t.Fatalf("%d examples, %v", len(all), err)
	}
	for _, e := range all {
		if out, err := typed(t, "example", e.Name, "--no-data"); err != nil || !strings.Contains(out, filepath.Join("examples", e.Name, "job.yaml")) {
			t.Errorf("%s: %v, printed %s", e.Name, err, out)
		}
		if _, err := os.Stat(filepath.Join("examples", e.Name, "README.md")); err != nil || e.Summary == "" {
			t.Errorf("%s: no README.md or no summary: %v", e.Name, err)
		}
		if text, _ := os.ReadFile(filepath.Join("examples", e.Name, "job.yaml")); strings.Contains(string(text), "hf://") && !strings.Contains(string(text), encoder) {
			continue // the mock hub lacks the model
		}
		_, err := typed(t, "validate", filepath.Join("examples", e.Name, "job.yaml"))
		if e.Data && err != nil || !e.Data && (err == nil || !strings.Contains(err.Error(), oserr.MissingData)) {
			t.Errorf("%s: validate says %v", e.Name, err)
		}
	}
	if out, err := typed(t, "example"); err != nil || strings.Count(out, "\n") != len(all)+1 {
		t.Errorf("the list: %v\n%s", err, out)
	}
}

// Work that somebody has done on an example is not overwritten.
func TestExampleKeepsChanges(t *testing.T) {
	t.Chdir(t.TempDir())
	for range 2 { // files that are as written are no obstacle
		if _, err := typed(t, "example", "digits", "mine"); err != nil {
			t.Fatal(err)
		}
	}
	file := filepath.Join("mine", "job.yaml")
	if err := os.WriteFile(file, []byte("name: mine\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := typed(t, "example", "digits", "mine"); err == nil || !strings.Contains(err.Error(), file+" already exists") {
		t.Errorf("error %v", err)
	}
	if text, _ := os.ReadFile(file); string(text) != "name: mine\n" {
		t.Errorf("the job file is now %q", text)
	}
}

// Scripts of releases that downloaded nothing also run without the internet. A wrong download is an error.
func TestExampleWithoutItsData(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, name := range []string{"HOME", "XDG_CACHE_HOME", "LocalAppData"} {
		t.Setenv(name, t.TempDir())
	}
	mirror := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !strings.HasSuffix(r.URL.Path, "/seattle-weather.csv") {
			w.WriteHeader(http.StatusForbidden)
		}
		fmt.Fprintln(w, "please log in")
	}))
	defer mirror.Close()
	t.Setenv("LOCKSTEP_MIRROR", mirror.URL)
	out, err := typed(t, "example", "housing", "--json")
	for _, want := range []string{"license: ", "warning: cannot download " + mirror.URL, "403", "repeat the command", `"data":false`, `"name":"housing"`} {
		if err != nil || !strings.Contains(out, want) {
			t.Errorf("%v, want %q in\n%s", err, want, out)
		}
	}
	if _, err := os.Stat(filepath.Join("examples", "housing", "job.yaml")); err != nil {
		t.Error(err)
	}
	if _, err := typed(t, "example", "wind"); err == nil || !strings.Contains(err.Error(), "SHA-256") {
		t.Errorf("a wrong download gives the error %v", err)
	}
	if _, err := typed(t, "example", "wind", "--mirror", "mirror.example"); !usererr.IsUsage(err) {
		t.Errorf("a mirror that is not a URL gives the error %v", err)
	}
}

// These are the jobs of the README, whose data are in the repository.
func TestOwnExamplesGiveNoWarning(t *testing.T) {
	tier.From(t, tier.CI)
	t.Chdir("../../examples")
	for _, line := range []string{
		"digits/job.yaml",
		"penguins/data/penguins.csv --target species",
		"intents-small/data --target category",
	} {
		out, err := typed(t, strings.Fields("validate "+line)...)
		if err != nil || strings.Contains(out, "warning") {
			t.Errorf("%s: %v\n%s", line, err, out)
		}
	}
}
