package job

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
)

// The frozen jobs are the files that each release saved for its runs, and the modules are what lockstep.torch writes.
const storedJobs = "../../internal/testing/e2e/testdata/"

func decodeFile(t *testing.T, file string, overrides ...string) *Spec {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return decodeText(t, string(text), overrides...)
}

func decodeText(t *testing.T, text string, overrides ...string) *Spec {
	t.Helper()
	spec, err := Decode("job.yaml", []byte(text), overrides)
	if err != nil {
		t.Fatal(err)
	}
	return spec
}

func TestSavedFilesOfEveryReleaseAreResolved(t *testing.T) {
	hashes, err := os.ReadFile(storedJobs + "frozen/hashes.txt")
	if err != nil {
		t.Fatal(err)
	}

	for line := range strings.Lines(string(hashes)) {
		fields := strings.Fields(line)
		file, isOf07 := storedJobs+"frozen/jobs/"+fields[0]+".yaml", fields[2] == "0.7"
		if got := defaults.Of(decodeFile(t, file)).Resolved; got == isOf07 {
			t.Errorf("%s of release %s: resolved is %t", fields[0], fields[2], got)
		}
		if !defaults.Of(decodeFile(t, file, "resolved=true")).Resolved {
			t.Errorf("%s is not resolved even with the field", fields[0])
		}
	}
}

// saved is a file as release 0.12 saved it.
const saved = `version: "0.12"
name: rows
data: {format: table, train: rows.csv, test: {fraction: 0.2}, target: "y", splitter: 3}
model:
  - {dense: 8}
  - dense
loss: mse
optimizer: {adam: {lr: 0.001}}
epochs: 3
global_batch: 8
lanes: 8
`

func TestOtherFilesAreNotMistakenForSavedOnes(t *testing.T) {
	for _, c := range []struct {
		name, old, new string
		want           bool
	}{
		{"unchanged", "", "", true},
		{"other line ends", "\n", "\r\n", true},
		{"with a comment", "loss:", "# Why this loss.\nloss:", true},
		{"with another value", "epochs: 3", "epochs: 30", true},
		{"without a version", "version: \"0.12\"\n", "", false},
		{"of a release that writes the field", "0.12", "0.13", false},
		{"without lanes", "lanes: 8\n", "", false},
		{"without a rate", "{adam: {lr: 0.001}}", "adam", false},
		{"in another order", "epochs: 3\nglobal_batch: 8", "global_batch: 8\nepochs: 3", false},
		{"with another spelling", "{dense: 8}", "dense: 8", false},
		{"that says so", "lanes: 8\n", "lanes: 8\nresolved: false\n", false},
	} {
		if got := defaults.Of(decodeText(t, strings.ReplaceAll(saved, c.old, c.new))).Resolved; got != c.want {
			t.Errorf("a file %s: resolved is %t", c.name, got)
		}
	}

	// These are the files that init has written, which state a version, the lanes and the learning rate.
	for _, release := range []string{"0.9", "0.12"} {
		spec := decodeFile(t, "testdata/init/"+release+".yaml")
		if mark := defaults.Of(spec).Mark; mark.Resolved || mark.Version.Release() != release || !spec.Has("lanes") {
			t.Errorf("the file of %s has the mark %+v", release, mark)
		}
	}
}

func TestOverridesOnAResolvedJobChangeOnlyWhatTheyName(t *testing.T) {
	unchanged := string(decodeText(t, saved).Canonical())
	for override, want := range map[string]string{
		"epochs=10": strings.Replace(unchanged, "epochs: 3", "epochs: 10", 1),
		"lr=0.5":    strings.Replace(unchanged, "0.001", "0.5", 1),
		"seed=4":    strings.Replace(unchanged, "data:", "seed: 4\ndata:", 1),
		"seed=0":    unchanged,
	} {
		spec := decodeText(t, saved, override)
		if got := string(spec.Canonical()); got != want || !defaults.Of(spec).Resolved {
			t.Errorf("with %s, the job is\n%s", override, spec.Text())
		}
	}

	if record := defaults.Of(decodeText(t, saved, "model=auto")); record.Resolved || len(record.Notes) != 1 {
		t.Errorf("a job whose model was replaced has the record %+v", record)
	}
}

func TestTheFormsOfAResolvedJob(t *testing.T) {
	spec := decodeText(t, saved, "edition=10")
	resolved, err := spec.Resolved()
	if err != nil {
		t.Fatal(err)
	}

	// Release 0.12 rejects the field, and the mark must not be hashed.
	if text := string(resolved.Text()); strings.Contains(text, "resolved:") || !strings.HasSuffix(text, "# lockstep: resolved with defaults 7\n") {
		t.Errorf("the stored text is\n%s", text)
	}
	if text := string(spec.Canonical()); strings.Contains(text, "resolved") || strings.Contains(text, "version") {
		t.Errorf("the hashed text is\n%s", text)
	}
	if file := string(spec.File()); file != strings.Replace(saved, "name:", "resolved: true\nname:", 1)+"edition: 10\n" {
		t.Errorf("the file is\n%s", file)
	}

	if _, err := decodeText(t, saved).Resolved(); err == nil {
		t.Error("a saved file is resolved before its edition has been restored")
	}
	if _, err := (Reader{}).DecodeResolved("stored", []byte(automatic)); err == nil {
		t.Error("an automatic job counts as resolved")
	}
}

func TestJobsOfPyTorchModulesAreResolved(t *testing.T) {
	files, _ := filepath.Glob(storedJobs + "modules/*/job.yaml")
	if len(files) == 0 {
		t.Fatal("no modules")
	}
	for _, file := range files {
		if _, err := decodeFile(t, file).Resolved(); err != nil {
			t.Errorf("%s: %v", file, err)
		}
		if _, err := decodeFile(t, file, "scale.machines=4").Resolved(); err == nil {
			t.Errorf("%s is resolved before it is planned", file)
		}
	}
}
