package e2e

import (
	"archive/zip"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// frozenJob is a line of testdata/frozen/hashes.txt. record.sh, beside that file, explains it.
type frozenJob struct {
	name    string
	hash    string // of the model file
	version string // of the program that trained it
}

func frozenJobs(t *testing.T) (jobs []frozenJob) {
	for line := range strings.Lines(readFile(t, "testdata/frozen/hashes.txt")) {
		fields := strings.Fields(line)
		if len(fields) != 3 {
			t.Fatalf("hashes.txt: want a name, a hash and a version, got %q", line)
		}
		jobs = append(jobs, frozenJob{name: fields[0], hash: fields[1], version: fields[2]})
	}

	if files := glob(t, "testdata/frozen/jobs/*.yaml"); len(files) != len(jobs) {
		t.Fatalf("%d frozen jobs have %d hashes", len(files), len(jobs))
	}
	return jobs
}

// unpackFrozen returns a folder with the frozen jobs and their inputs.
func unpackFrozen(t *testing.T) string {
	dir := t.TempDir()
	noError(t, os.CopyFS(dir, os.DirFS("testdata/frozen/jobs")))

	for _, file := range glob(t, "testdata/frozen/inputs/*.zip") {
		archive, err := zip.OpenReader(file)
		noError(t, err)
		noError(t, errors.Join(os.CopyFS(dir, archive), archive.Close()))
	}
	return dir
}

// A resolved job gives the same model file in every later release. These hashes are never updated.
func TestFrozenJobsKeepTheirHashes(t *testing.T) {
	dir := unpackFrozen(t)
	for _, frozen := range tier.Sample(t, tier.CI, 16, frozenJobs(t)) {
		t.Run(frozen.name, func(t *testing.T) {
			t.Parallel()
			args := []string{"--workers", "1", "--threads", "1", "--runs", "none"}
			if frozen.version == "0.7" { // Only the files of that release do not show that they are resolved.
				args = append(args, "--set", "resolved=true")
			}
			got := trainFile(t, filepath.Join(dir, frozen.name+".yaml"), nil, args...)
			if got.WeightsSHA256 != frozen.hash {
				t.Errorf("the model has the hash %s, but lockstep %s gave %s; keep the old result for this job: see docs/development/compatibility.md#editions",
					got.WeightsSHA256, frozen.version, frozen.hash)
			}
		})
	}
}

func TestFrozenDemoKeepsItsHash(t *testing.T) {
	tier.From(t, tier.CI)
	const want = "970698b679ffeaf49c827565ccfc7e05fcbebdf9e4fde5e02ffcf2ebce12e1cd"

	out := lockstep(t, "demo", "--workers", "1", "--json", "--out", filepath.Join(t.TempDir(), "digits.safetensors"))
	if !strings.Contains(out, want) {
		t.Errorf("want the hash %s, got\n%s", want, out)
	}
}

// Release 0.8 gave these hashes for the batches of package fedjob, which have all sizes.
func TestFrozenFedJobKeepsItsHashes(t *testing.T) {
	want := fedResult{
		Weights: "e2c8e2fecf89f374a81c692c6bf52e13b735953b8b3b75dde5f4b3aa1987072c",
		Batches: "c0cd951bed7ec25427fcad0f136f3956fca3709bc87377be58eb456c1ce9f118",
	}

	file := writeFedJob(t, t.TempDir())
	noError(t, os.WriteFile(file, []byte(readFile(t, "testdata/frozen/fed.yaml")), 0o644))
	for _, workers := range []string{"1", "3"} {
		if got := startLoader(t, file, "train", "--workers", workers, "--runs", "none").finish(); got != want {
			t.Errorf("on %s workers: %+v, want %+v; see docs/development/compatibility.md#editions", workers, got, want)
		}
	}
}

// Package tasks has the same test for the tasks.
func TestFrozenJobsUseEveryKind(t *testing.T) {
	used := usedKinds{}
	var texts string
	for _, file := range glob(t, "testdata/frozen/jobs/*.yaml") {
		text := readFile(t, file)
		texts += text

		spec, err := job.Decode(file, []byte(text), nil)
		noError(t, err)
		used.add("layer", spec.Net.Model...)
		used.add("loss", spec.Net.Loss)
		used.add("optimizer", spec.Net.Optimizer)
		used.add("schedule", spec.Net.Schedule)
		used.add("recipe", spec.Net.Recipe)
		used.add("metric", spec.Net.Metrics...)
		used.add("augmentation", spec.Augment...)
	}

	for _, e := range (job.Reader{}).Catalogue() {
		found := used[e.Class+" "+e.Name]
		switch e.Class {
		case "activation":
			found = used["layer "+e.Name]
		case "block": // Decode expands them
			found = strings.Contains(texts, "{"+e.Name+": ")
		case "format":
			found = strings.Contains(texts, "format: "+e.Name+",")
		}
		if !found {
			t.Errorf("no frozen job has the %s %s; add one to testdata/frozen/sources.sh", e.Class, e.Name)
		}
	}

	for _, field := range job.Schema() {
		if field.Name == "arithmetic" || field.Name == "version" { // Fast promises no hash, and a version selects nothing.
			continue
		}
		for _, choice := range field.Values {
			setting := field.Name + ": " + choice
			if choice != field.Default && !strings.Contains(texts, "\n"+setting+"\n") {
				t.Errorf("no frozen job has %q; add one to testdata/frozen/sources.sh", setting)
			}
		}
	}
}

// usedKinds is a set of entries of the catalogue, such as "loss mae".
type usedKinds map[string]bool

func (u usedKinds) add(class string, nodes ...nn.Node) {
	for _, n := range nodes {
		u[class+" "+n.Kind] = true
		u.add("layer", nn.Args(n.Fields).Nodes("layers")...)
	}
}
