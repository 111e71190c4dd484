package e2e

import (
	"archive/zip"
	"encoding/csv"
	"errors"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/base/edition"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// TestStoredModelsPredictAsTheirRelease repeats the commands that testdata/released/models/record.sh ran with
// each release. The output may have more fields and columns, but none may be missing or changed.
func TestStoredModelsPredictAsTheirRelease(t *testing.T) {
	tier.From(t, tier.CI)
	for _, archive := range glob(t, "testdata/released/*.zip") {
		commit := strings.TrimSuffix(filepath.Base(archive), ".zip")
		t.Run(commit, func(t *testing.T) {
			t.Parallel()
			s := unpackModels(t, commit)
			files := glob(t, s.path("want/*"))
			if commit != newestRelease {
				files = tier.Sample(t, tier.All, 3, files)
			}

			for _, file := range files {
				name := filepath.Base(file)
				command, want, _ := strings.Cut(readFile(t, file), "\n")
				if got := s.repeat(t, strings.Fields(command)); strings.HasSuffix(name, ".csv") {
					includesColumns(t, name, want, got)
				} else {
					includes(t, name, jsonValues(t, want), jsonValues(t, got))
				}
			}
		})
	}
}

// The job has a column of durations, which later releases read differently.
func TestAQueuedJobKeepsTheRulesOfItsRelease(t *testing.T) {
	tier.From(t, tier.CI)
	s := unpackModels(t, "0ec33f1")
	s.repeat(t, strings.Fields("train parquet.yaml --workers 1 --out new.safetensors")) // caches the same shards, from seconds
	c := s.cluster(t, "c1")
	c.finish("parquet-1")
	lockstep(t, "download", "parquet-1", "--out", s.path("queued.safetensors"), "-c", c.addresses[0])
	s.predictsLike(t, "queued.safetensors", "parquet-typed.parquet.json")
	s.repeat(t, []string{"verify", "queued.safetensors", "--set", "data.train=typed.parquet", "--workers", "1"})
}

func TestOldRulesSurviveContinuingAndExporting(t *testing.T) {
	tier.From(t, tier.CI)
	s := unpackModels(t, "0ec33f1")
	for _, command := range []string{
		"export parquet.safetensors --safetensors exported.safetensors",
		"verify parquet.safetensors --data-only --set data.train=typed.parquet",
		"train parquet.yaml --set start.weights=parquet.safetensors --set optimizer.adam.lr=1e-12 --workers 1 --out continued.safetensors",
		"verify continued.safetensors --base parquet.safetensors --set data.train=typed.parquet --workers 1",
	} {
		s.repeat(t, strings.Fields(command))
	}
	s.predictsLike(t, "exported.safetensors", "parquet-typed.parquet.json")
	s.predictsLike(t, "continued.safetensors", "parquet-typed.parquet.json")
}

// Marked as resolved, the same job still gives the files of releases 0.4 to 0.6, in every byte but the edition that they name.
func TestJobsKeepTheWeightsOfTheLastRelease(t *testing.T) {
	tier.From(t, tier.CI)
	for commit, editionText := range map[string]string{"3f1003a": "6", "609a4b5": "7", "a4b5eab": "8"} {
		s := unpackModels(t, commit)
		s.repeat(t, strings.Fields("verify parquet.safetensors --data-only --set data.train=typed.parquet"))
		s.repeat(t, strings.Fields("train parquet.yaml --set resolved=true --workers 1 --out new.safetensors"))
		const key = `\"edition\":`
		then, now := readFile(t, s.path("parquet.safetensors")), readFile(t, s.path("new.safetensors"))
		if strings.Replace(then, key+editionText, key+strconv.Itoa(edition.First), 1) != now {
			t.Errorf("the file of %s was\n%q\nand now is\n%q", commit, then, now)
		}
	}
}

func TestReleasedDeltasDownloadWhole(t *testing.T) {
	tier.From(t, tier.CI)
	for _, commit := range []string{"609a4b5", "a4b5eab", "798c5c7", "1c41e24", "adcd27d", "c14f758", "14712e2", "7d40e9a"} {
		s := stored{unpackModels(t, commit).path("frozen")}
		t.Run(commit, s.delta)
	}
}

// delta downloads a model that the release has stored as a delta, without the worker that trained it.
func (s stored) delta(t *testing.T) {
	for _, source := range []string{"c1", "backup"} {
		t.Run(source, func(t *testing.T) {
			c, model := s.cluster(t, source), filepath.Join(t.TempDir(), "model.safetensors")
			c.kill("w1")
			lockstep(t, "download", "lora-1", "--out", model, "-c", c.addresses[0])
			if readFile(t, model) != readFile(t, s.path("model.safetensors")) {
				t.Error("the downloaded model differs from the one that the release delivered")
			}
		})
	}
}

func unpackModels(t *testing.T, commit string) stored {
	archive, err := zip.OpenReader("testdata/released/models/" + commit + ".zip")
	if err != nil {
		t.Fatal(err)
	}
	s := stored{t.TempDir()}
	if err := errors.Join(os.CopyFS(s.dir, archive), archive.Close()); err != nil {
		t.Fatal(err)
	}
	return s
}

// predictsLike repeats a recorded command with another model.
func (s stored) predictsLike(t *testing.T, model, name string) {
	t.Helper()
	command, want, _ := strings.Cut(readFile(t, s.path("want/"+name)), "\n")
	args := strings.Fields(command)
	args[1] = model
	includes(t, model, jsonValues(t, want), jsonValues(t, s.repeat(t, args)))
}

// repeat runs a recorded command, and returns its output.
func (s stored) repeat(t *testing.T, args []string) string {
	t.Helper()
	if args[0] == "serve" {
		return s.post(t, args[1], args[2], args[3])
	}
	cmd := exec.CommandContext(t.Context(), program("lockstep"), args...)
	var stderr strings.Builder
	cmd.Dir, cmd.Stderr = s.dir, &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Errorf("%v: %v\n%s", args, err, &stderr)
	}
	return string(out)
}

// post serves a model, and returns the answer to the request in a file.
func (s stored) post(t *testing.T, model, route, request string) string {
	address := freeAddresses(t, 1)[0]
	server := exec.CommandContext(t.Context(), program("lockstep"), "serve", s.path(model), "--listen", address)
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _, _ = server.Process.Kill(), server.Wait() }()
	var body []byte
	(&cluster{t: t}).until("the answer of "+model, func() bool {
		response, err := http.Post("http://"+address+route, "application/json", strings.NewReader(readFile(t, s.path(request))))
		if err != nil {
			return false
		}
		body, err = io.ReadAll(response.Body)
		return errors.Join(err, response.Body.Close()) == nil
	})
	return string(body)
}

// includesColumns compares tables in CSV, as includes does with JSON. The columns must keep their order.
func includesColumns(t *testing.T, place, want, got string) {
	t.Helper()
	wantNames, wantRows := csvValues(t, want)
	gotNames, gotRows := csvValues(t, got)
	kept := slices.DeleteFunc(slices.Clone(gotNames), func(name string) bool { return !slices.Contains(wantNames, name) })
	if !slices.Equal(kept, wantNames) {
		t.Errorf("%s: got the columns %v, the release printed %v", place, gotNames, wantNames)
		return
	}
	includes(t, place, wantRows, gotRows)
}

// csvValues returns the header of a table, and its rows as objects of numbers and texts.
func csvValues(t *testing.T, text string) (names []string, rows []any) {
	t.Helper()
	lines, err := csv.NewReader(strings.NewReader(text)).ReadAll()
	if err != nil {
		t.Fatalf("%v\n%s", err, text)
	}
	if len(lines) == 0 {
		return nil, nil
	}
	for _, fields := range lines[1:] {
		row := map[string]any{}
		for i, field := range fields {
			row[lines[0][i]] = field
			if number, err := strconv.ParseFloat(field, 64); err == nil {
				row[lines[0][i]] = number
			}
		}
		rows = append(rows, row)
	}
	return lines[0], rows
}
