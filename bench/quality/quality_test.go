//go:build linux

package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/bench"
	"github.com/lockstep-ml/lockstep/internal/perf/cost"
)

func TestTrace(t *testing.T) {
	var spans []span
	for worker := 1; worker <= 2; worker++ {
		add := func(name string, step int, begin, seconds float64) {
			s := span{Name: name, Ph: "X", Ts: 1e6 * begin, Dur: 1e6 * seconds, Pid: worker}
			s.Args.Step = step
			spans = append(spans, s)
		}
		wait := float64(2 * worker)
		add("evaluation", 0, 0, 5)
		add("data", 1, 5, 5)       // part of the start
		add("forward", 1, 10, 1.5) // a probe
		add("update", 1, 11.5, 0.5)
		add("forward", 1, 12, 7)
		add("update", 1, 19, 1)
		add("forward", 2, 20, 9-wait)
		add("waiting", 2, 29-wait, wait)
		add("update", 2, 29, 1)
		add("evaluation", 2, 30, 7)
		add("checkpoint", 2, 37, 50) // part of the delivery
		add("update", 2, 87, 50)     // this too
		add("ring", 0, 4, 1)
		add("ring", 2, 22, 4)
		add("ring", 2, 24, 5) // overlaps
		add("ring", 2, 36, 1)
	}
	text, _ := json.Marshal(map[string]any{"traceEvents": spans})
	got, err := readTrace(text)
	if err != nil || got.workers != 2 || got.oldest != 0 || got.firstEvaluation != 5 || got.lastEvaluation != 7 ||
		got.steps[1] != (stepTime{all: 8, discarded: 2}) || got.steps[2] != (stepTime{all: 10, waiting: 3}) ||
		!slices.Equal(slices.Sorted(slices.Values(got.computing[2])), []float64{6, 8}) {
		t.Errorf("%+v, %v", got, err)
	}
}

func TestLaterTimingsReplaceEarlierOnes(t *testing.T) {
	kept := &timings{file: filepath.Join(t.TempDir(), "timings.jsonl")}
	for _, c := range []struct {
		job     string
		workers int
		commit  string
	}{{"a", 1, "x"}, {"b", 1, "y"}, {"a", 8, "y"}, {"a", 8, "x"}} {
		if err := kept.add(timing{cell: cell{Job: c.job, Program: ends, Workers: c.workers}, Commit: c.commit}); err != nil {
			t.Fatal(err)
		}
	}
	if read, err := readTimings(kept.file); err != nil || len(read.all) != 3 || read.all[2].Commit != "x" {
		t.Errorf("%+v, %v", read, err)
	}
}

func TestRunsOfTheLastCommitGiveMedians(t *testing.T) {
	var kept timings
	for _, run := range []timing{{Commit: "old", Step: 9, Start: 9}, {Step: 1, Start: 6}, {Step: 2, Start: 4}, {Step: 3, Start: 5}, {cell: cell{Workers: 8}, Step: 7}} {
		kept.put(run)
	}
	if got := kept.median(kept.all[0]); got.Step != 2 || got.Start != 5 || got.runs != 3 {
		t.Errorf("%+v", got)
	}
	edited := timing{Commit: "new with uncommitted changes"}
	kept.put(edited)
	if kept.put(edited); kept.median(edited).runs != 1 {
		t.Error("runs of code that may differ give a median")
	}
}

// simulated returns a task whose steps take 8 s on one machine and 1 s on each of eight, and send nothing.
func simulated(t *testing.T, version string, epochBytes float64) (comparison, []storedProfile) {
	c := comparison{subject: subject{"q", 2}, Title: "Q&A"}
	var profiles []storedProfile
	for _, workers := range []int{1, 8} {
		p := storedProfile{subject: c.subject, Kind: fmt.Sprint(workers)}
		text := fmt.Sprintf(`{"workers": %d, "cores": 2, "loads": [1], "even": %[2]d, "busiest": %[2]d, "timed": 1, "last_pass": 1,
			"step": {"operations": [{"after": 1000000000, "wait": true}], "groupings": [[true]]}}`, workers, 8/workers)
		if err := json.Unmarshal([]byte(text), &p.Profile); err != nil {
			t.Fatal(err)
		}
		profiles = append(profiles, p)
		c.Rows = append(c.Rows, planRow{Version: version, Machines: workers, BitsPerSecond: 8e6 / goodput, Kind: p.Kind,
			Length: bench.Length{Steps: 300}, Epochs: 3, EpochBytes: epochBytes})
	}
	return c, profiles
}

// measured returns timings that hold the given start and delivery of the simulated task.
func measured(local timing) *timings {
	local.cell = cell{Job: "q", Program: localEnds, Workers: 1}
	return &timings{all: []timing{local}}
}

func TestGainsIncludeStartAndDelivery(t *testing.T) {
	c, profiles := simulated(t, "0.11", 0)
	if writeReport(io.Discard, []comparison{c}, profiles, &timings{}, 0) == nil {
		t.Error("a plan has a gain without its start and delivery")
	}
	kept := measured(timing{Submit: 1, DataFactor: 10, Start: 20, Delivery: 30, ModelBytes: 20e6})
	if writeReport(io.Discard, []comparison{c}, profiles[1:], kept, 0) == nil {
		t.Error("a plan has a gain without the profile of one machine")
	}

	// Both take 60 s to start and deliver, and the cluster sends the model twice at 1 MB/s.
	var page bytes.Buffer
	if err := writeReport(&page, []comparison{c}, profiles, kept, 0); err != nil || !strings.Contains(page.String(), "| 100.0 | 400 | **6.15** |") {
		t.Errorf("got\n%s%v", &page, err)
	}
	all, err := c.simulate(profiles, kept, 0)
	if err != nil {
		t.Fatal(err)
	}
	var sum float64
	for _, seconds := range all[1].losses(all[0]) {
		sum += seconds
	}
	if math.Abs(sum-all[1].seconds()) > 1e-6 {
		t.Errorf("the causes add up to %g s, but the job takes %g s", sum, all[1].seconds())
	}
}

// The link carries 1 MB/s, and an epoch computes for 100 s on eight workers.
func TestTimeOnTheCoordinatorsLink(t *testing.T) {
	photos := func(c *comparison) {
		c.Format, c.InputBytes = "images", 100e6
		c.Rows[1].EpochBytes, c.Rows[1].FirstBytes = 300e6, 16e6
	}
	for _, test := range []struct {
		name, version string
		change        func(*comparison)
		local         timing
		ends, data    float64
	}{
		{"only the delta is delivered", "0.11", func(c *comparison) { c.DeltaBytes = 1e6 }, timing{ModelBytes: 20e6}, 20 + 1, 0},
		{"the model is stored while it arrives", "0.11", func(*comparison) {}, timing{ModelBytes: 20e6, Start: 5, Download: 3}, 17 + 20, 0},
		{"photos return to the coordinator", "0.11", photos, timing{}, 300 + 16, 284 - 100},
		{"workers keep photos", "0.12", photos, timing{}, 100 + 8, 0},
	} {
		t.Run(test.name, func(t *testing.T) {
			c, profiles := simulated(t, test.version, 0)
			test.change(&c)
			all, err := c.simulate(profiles, measured(test.local), 0)
			if err != nil {
				t.Fatal(err)
			}
			if ends := all[1].ends - all[0].ends; math.Abs(ends-test.ends) > 0.1 {
				t.Errorf("the link adds %g s to start and delivery, want %g s", ends, test.ends)
			}
			if math.Abs(all[1].data-test.data) > 0.1 {
				t.Errorf("the workers wait %g s for shards, want %g s", all[1].data, test.data)
			}
		})
	}
}

// Of a submission of 12 s on two cores, only the 8 s of encoding grow with the dataset and shrink with the cores.
func TestUploadingTheModelIsSerial(t *testing.T) {
	c := comparison{subject: subject{Cores: 16}}
	local := timing{Submit: 12, Upload: 4, DataFactor: 3}
	if got, want := c.startAndDelivery(planRow{Machines: 1}, local, 1, cost.Link{}), 4+8*3*2/16.0; got != want {
		t.Errorf("start and delivery take %g s, want %g s", got, want)
	}
}

func TestEachReleaseHasItsOwnStartAndDelivery(t *testing.T) {
	var kept timings
	for i, release := range []string{"0.11", "0.12"} {
		kept.put(timing{cell: cell{Job: "q", Program: localEnds, Workers: 1, Release: release}, Start: float64(i)})
	}
	for release, want := range map[string]float64{"0.11": 0, "0.12": 1, "": 1} {
		if got, found := kept.localEnds("q", release); !found || got.Start != want {
			t.Errorf("release %q starts in %g s, want %g s", release, got.Start, want)
		}
	}
}

func TestFasterPassesShortenOnlyThePasses(t *testing.T) {
	c, profiles := simulated(t, "0.12", 0)
	profiles[0].Profile = profiles[0].Profile.WithFasterPasses(2)
	all, err := c.simulate(profiles, measured(timing{Start: 20}), 0)
	if err != nil {
		t.Fatal(err)
	}
	if got, want := all[0].seconds(), 20+300*8/2.0; math.Abs(got-want) > 1e-6 {
		t.Errorf("the job takes %g s, want %g s", got, want)
	}
}

// The planner promises this for its own estimates. The recorded plans show whether it also holds in the simulation.
func TestRecordedPlansAreNoSlowerOnAFasterLink(t *testing.T) {
	const results, version, machineCounts = "../results/", "0.12", 2
	all, err := readLines[comparison](results + "simulation.jsonl")
	profiles, profilesErr := readLines[storedProfile](results + "profiles.jsonl")
	kept, timingsErr := readTimings(results + "scaling.jsonl")
	spread, spreadErr := options{checks: results + "checks.jsonl", spread: -1}.measuredSpread()
	if err = errors.Join(err, profilesErr, timingsErr, spreadErr); err != nil {
		t.Fatal(err)
	}

	compared := 0
	for _, c := range all {
		outcomes, err := c.simulate(profiles, kept, spread)
		if err != nil {
			t.Fatal(err)
		}
		// The rows of a cluster are in ascending order of their bandwidth.
		for i := 1; i < len(outcomes); i++ {
			slow, fast := outcomes[i-1], outcomes[i]
			if slow.Version != version || fast.Version != version || slow.Machines != fast.Machines {
				continue
			}
			compared++
			if fast.seconds() > slow.seconds() {
				t.Errorf("%s takes %.0f s on %s, but only %.0f s on %s", c.Title, fast.seconds(), fast.cluster(c.Cores), slow.seconds(), slow.cluster(c.Cores))
			}
		}
	}
	if want := machineCounts * len(nightSize().tasks); compared < want {
		t.Errorf("the results have %d pairs of links, want at least %d", compared, want)
	}
}
