//go:build linux

package main

import (
	"bytes"
	"encoding/json"
	"io"
	"path/filepath"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/bench"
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
		got.steps[1] != (stepTime{all: 8, discarded: 2}) || got.steps[2] != (stepTime{all: 10, waiting: 3}) {
		t.Errorf("%+v, %v", got, err)
	}
}

func TestTimingsAreKeptAndHashesCompared(t *testing.T) {
	kept := &timings{file: filepath.Join(t.TempDir(), "timings.jsonl")}
	for _, c := range []struct {
		job     string
		workers int
		sha256  string
		differs bool
	}{{"a", 1, "x", false}, {"b", 1, "y", false}, {"a", 8, "y", true}, {"a", 8, "x", false}} {
		if err := kept.add(timing{cell: cell{Job: c.job, Program: lockstep, Workers: c.workers}, SHA256: c.sha256, Commit: c.sha256}); (err != nil) != c.differs {
			t.Errorf("%+v: %v", c, err)
		}
	}
	if read, err := readTimings(kept.file); err != nil || len(read.all) != 3 || read.all[2].SHA256 != "x" {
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

func TestGainsIncludeStartAndDelivery(t *testing.T) {
	c := comparison{subject: subject{Task: "q", Cores: 8, Version: "0.9"}, Title: "Q&A", Rows: []simulated{
		{"plain", 1, bench.Simulation{Step: 1, Seconds: 97, Alone: 97}},
		{"plan", 4, bench.Simulation{Step: 2, Waiting: 0.5, Bytes: 3e6, Seconds: 20, Alone: 122}},
	}}
	var kept timings
	var page bytes.Buffer
	kept.put(timing{cell: cell{Job: "q", Program: ends, Workers: 1}, Start: 2, Delivery: 1})
	if c.write(io.Discard, &kept) == nil {
		t.Error("a plan has a gain without its start and delivery")
	}
	kept.put(timing{cell: cell{Job: "q", Program: ends, Workers: 8}, Start: 4, Delivery: 1})
	const want = "| Q&A | 8 | 0.9 | 1 | plain | 1.00 | 0 % | 0 | 97 | 3.0 | **1.00** | – |\n| Q&A | 8 | 0.9 | 4 | plan | 2.00 | 25 % | 3 | 20 | 5.0 | **4.00** | 5.00 |\n"
	if err := c.write(&page, &kept); err != nil || page.String() != want {
		t.Errorf("got\n%s%v", &page, err)
	}
}
