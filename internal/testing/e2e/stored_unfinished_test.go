package e2e

import (
	"archive/zip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/submission/feed"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// These parts of TestReleasedDataOpens finish the automatic and the fed jobs of a release. They must end with
// its hashes, however this build would resolve and spell a new job.

func (s stored) oneLineTrain(t *testing.T) {
	out := s.repeat(t, strings.Fields("train data/table.csv --target rent --set seed=3 --set epochs=40 --set checkpoint.every=10"+
		" --set model[3].dense=8 --set model[6].dense=8 --workers 1 --checkpoint-dir auto/trainings --out line.safetensors --json"))
	if !strings.Contains(out, `"continued_from"`) {
		t.Errorf("it started from the beginning: %s", out)
	}
	s.compare(t, "want/line.json", out)
}

func (s stored) oneLineJobs(t *testing.T) {
	c := stored{s.path("auto/jobs")}.cluster(t, "c1")
	for id, want := range map[string]string{"table-1": "want/line.json", "optional-2": "want/queued.json"} {
		c.finish(id)
		s.compare(t, want, lockstep(t, "jobs", id, "--json", "-c", c.addresses[0]))
	}
}

// TestSearchesOfEarlierReleasesContinue adds two trials to the two of testdata/searches/record.sh, and then a third run
// of the command adds none. All must have the results and the models of the release's uninterrupted search.
func TestSearchesOfEarlierReleasesContinue(t *testing.T) {
	tier.From(t, tier.CI)
	for _, file := range glob(t, "testdata/searches/*.zip") {
		t.Run(filepath.Base(file), func(t *testing.T) {
			t.Parallel()
			s := stored{t.TempDir()}
			archive, err := zip.OpenReader(file)
			noError(t, err)
			noError(t, errors.Join(os.CopyFS(s.dir, archive), archive.Close()))

			s.compare(t, "want/auto-search.json", s.repeat(t, strings.Fields("tune job.yaml --workers 1 --runs runs --json")))
			s.checkTrials(t, s.repeat(t, strings.Fields("runs --runs runs --json")), 5)

			// The study now has its baseline, and needs no runs.
			s.compare(t, "want/auto-search.json", s.repeat(t, strings.Fields("tune job.yaml --workers 1 --runs none --json")))
			s.compare(t, "want/auto-best.json", s.repeat(t, strings.Fields("train job.best.yaml --workers 1 --runs none --json")))
		})
	}
}

// automaticClusterSearch finishes a search with the release's results. Its models have the release's hashes only if
// sameHashes is set, because a job of release 0.8 has a hash that depends on the order of its fields.
func (s stored) automaticClusterSearch(t *testing.T, source string, sameHashes bool) {
	c := stored{s.path("auto/search")}.cluster(t, source)
	at := "--coordinators=" + c.addresses[0]
	if source == "backup" { // which has no data
		lockstep(t, "submit", s.path("data/auto.yaml"), "--set", "name=upload", "--upload", "always", at)
	}

	s.compare(t, "want/auto-search.json", lockstep(t, "tune", "--attach", "auto-search-1", "--out", s.path("auto/best.yaml"), "--json", at))
	if !sameHashes {
		return
	}

	var trials string
	for _, match := range regexp.MustCompile(`"id":"(auto-\d+)"`).FindAllStringSubmatch(lockstep(t, "jobs", "--json", at), -1) {
		trials += lockstep(t, "jobs", match[1], "--json", at)
	}
	s.checkTrials(t, trials, 5)
}

// checkTrials checks that a list of runs or jobs has only models of the release's uninterrupted search.
func (s stored) checkTrials(t *testing.T, list string, minTrials int) {
	t.Helper()
	var want []string
	noError(t, json.Unmarshal([]byte(readFile(t, s.path("want/auto-trials.json"))), &want))

	hashes := regexp.MustCompile(`"weights_sha256":"(\w+)"`).FindAllStringSubmatch(list, -1)
	if len(hashes) < minTrials {
		t.Errorf("want at least %d finished trials:\n%s", minTrials, list)
	}
	for _, match := range hashes {
		if !slices.Contains(want, match[1]) {
			t.Errorf("a trial has the hash %s, but those of the release had %v", match[1], want)
		}
	}
}

// attach repeats the call of a job. The command submit would attach only under the login name of the recording.
func (s stored) attach(c *cluster, file, id string) {
	request := c.request(s.path(file))
	request.AttachKey = "root"
	request.WantsLease = true
	request.Feeds = true

	answer, err := c.client.Submit(c.context(), request)
	noError(c.t, err)
	if answer.JobId != id {
		c.t.Fatalf("the repeated call has got %s, want %s", answer.JobId, id)
	}
}

// calls collects the result that has waited for its client, and finishes the job on preshuffled parts.
func (s stored) calls(t *testing.T) {
	c := stored{s.path("calls")}.cluster(t, "c1")
	s.attach(c, "data/table.yaml", "table-1")
	noError(t, c.client.Collect(c.context(), "table-1"))

	c.finish("parts-2")
	s.compare(t, "want/parts.json", lockstep(t, "jobs", "parts-2", "--json", "-c", c.addresses[0]))
}

// pendingJob finishes a job that the release was still preparing when its client and its coordinator were killed.
func (s stored) pendingJob(t *testing.T) {
	c := stored{s.path("pending")}.cluster(t, "c1")

	// A coordinator that starts on a copy of its data numbers its jobs by the clock, so the id is not known in advance.
	var id string
	c.until("the queued job", func() bool {
		id = regexp.MustCompile(`words-\d+`).FindString(lockstep(t, "jobs", "--json", "-c", c.addresses[0]))
		return id != ""
	})

	// The release had not resolved the job yet, so it gets today's defaults. Half of the table is its test set.
	if records := c.finish(id).GetRecords(); records == 0 || records >= 200000 {
		t.Errorf("the job trained on %d records", records)
	}
}

// fedJob returns the batches of the fed job, which the release left after 15 steps, and its uninterrupted result.
func (s stored) fedJob(t *testing.T) (batch func(step int64) []byte, want fedResult) {
	var files [3][]byte
	for i := range files {
		files[i] = []byte(readFile(t, s.path(fmt.Sprintf("fed/%d.safetensors", i))))
	}

	noError(t, json.Unmarshal([]byte(readFile(t, s.path("want/fed.json"))), &want))
	return func(step int64) []byte { return files[step%3] }, want
}

func (s stored) fedTrain(t *testing.T) {
	batch, want := s.fedJob(t)
	loader := startLoader(t, s.path("fed/job.yaml"), "train", "--workers=1")
	loader.batch = batch

	if got := loader.finish(); got != want || loader.from != 14 {
		t.Errorf("from step %d: %+v, want %+v\n%s", loader.from, got, want, &loader.stderr)
	}
}

func (s stored) fedClusterJob(t *testing.T) {
	batch, want := s.fedJob(t)
	c := stored{s.path("fed")}.cluster(t, "c1")
	s.attach(c, "fed/job.yaml", "fed-1")
	spec, err := job.Decode("job.yaml", []byte(readFile(t, s.path("fed/job.yaml"))), nil)
	noError(t, err)

	var feeder *feed.Feeder
	var next int64
	feeder = feed.New(func(r feed.Request) {
		if r.From != nil {
			next = *r.From
		}
		if next < 14 {
			t.Errorf("the job asks for step %d, whose batch the release had stored", next)
		}
		for ; next < r.Until; next++ {
			feeder.Put(next, batch(next))
		}
	}, t.Output())

	ctx, cancel := context.WithCancel(t.Context())
	var feeding sync.WaitGroup
	defer feeding.Wait()
	defer cancel()
	feeding.Go(func() { t.Log("feeding ended:", feeder.Run(ctx, c.client, "fed-1", spec)) })

	if got := c.finish("fed-1").WeightsSha256; got != want.Weights {
		t.Errorf("the model has the hash %s, but the release gave %s", got, want.Weights)
	}
}
