//go:build linux

package main

import (
	"bytes"
	"encoding/json"
	"math"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func near(t *testing.T, what string, got, want float64) {
	t.Helper()
	if math.Abs(got-want) > 1e-9*want {
		t.Errorf("%s is %v, want %v", what, got, want)
	}
}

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
		got.steps[1] != (stepTime{all: 8, discarded: 2}) || got.steps[2] != (stepTime{all: 10, waiting: 3, ring: 7}) || len(got.waits[2]) != 2 || slices.Min(got.waits[2]) != 2 {
		t.Errorf("%+v, %v", got, err)
	}
}

func TestSerialCodeIsAdded(t *testing.T) {
	many := timing{cell: cell{Workers: 8}, Step: 1, Waiting: 0.2, Ring: 0.4, RingCPU: 0.16, Bytes: 45e6, ThreadLoss: 1.25, Start: 3, WarmUp: 2, Evaluation: 4, Delivery: 1}
	near(t, "the step", many.step(8), 0.8*1.25+0.2+0.5*0.16*7/8)
	near(t, "the job", many.seconds(100, 0.01, 8), 3+2+100*1.27+(1+2)*1+4*1.25+1)
	near(t, "the utilization", many.utilization(), 0.9)
	many.RingCPU = 1
	near(t, "the step with a slow ring thread", many.step(8), 1.2+0.6)
	one := timing{cell: cell{Workers: 1}, Step: 1, ThreadLoss: 1.25}
	near(t, "the job on one worker", one.seconds(100, 0.01, 8), 101*1.25)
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

func TestTables(t *testing.T) {
	measured := func(workers, batch int, step, total float64) row {
		return row{timing: timing{cell: cell{Workers: workers}, Step: step, ThreadLoss: 1, Ring: 0.1, Bytes: 10e6, Start: 2, Delivery: 1, runs: 3},
			plan: "plan", quality: "good", seeds: 1, batch: batch, total: total, estimated: prediction{step: 1.1 * step, total: 0.9 * total}}
	}
	s := series{title: "Q&A", cores: 8, rows: []row{measured(1, 32, 0.1, 100), measured(1, 256, 0.64, 130), measured(8, 256, 0.1, 20)}}
	s.rows[2].peer = timing{cell: cell{Hook: "fp16"}, Step: 0.25, Version: "2"}
	var page bytes.Buffer
	writeTables(&page, []series{s})
	for _, want := range []string{
		"| Q&A | 1 | plan | good | 1 | 2 | 1 | **100** | **1.00** | 90 | 0.90 |",
		"|  | 8 | plan | good | 1 | 2 | 1 | **20** | **5.00** | 18 | 0.90 |",
		"|  | 8 | 3 | 100 | 1.00 | 100 | 2560 | **6.40** | 0 % | 10 | 80 % | 0 % | 110 | 1.10 |", // over the plan on one worker, which is faster
		"| Q&A | 8 | 2560 | 1020 | fp16 | **2.50** |",
	} {
		if !strings.Contains(page.String(), want+"\n") {
			t.Errorf("no row %s in%s", want, &page)
		}
	}
}
