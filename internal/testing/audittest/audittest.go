// Package audittest lets tests check that every epoch of a job used every record exactly once. It merges the audit logs
// in which workers list the records of each step (Config.Audit in pkg/worker). If a step was attempted several times,
// only the last committed attempt counts. The logs are read into memory.
package audittest

import (
	"bufio"
	"encoding/json"
	"os"
	"strings"
	"testing"
)

// Entry is one event in a worker's audit log, which pkg/worker writes.
type Entry struct {
	Job        string  `json:"job"`
	Generation uint64  `json:"gen"`
	Attempt    int     `json:"attempt"`
	Epoch      int     `json:"epoch"`
	Step       int     `json:"step"`
	Lane       int     `json:"lane"`
	Records    []int64 `json:"records"`
}

// attempt identifies one attempt at a training step. The generation identifies the set of workers that made the
// attempt.
type attempt struct {
	generation  uint64
	number      int
	epoch, step int
}

func (e *Entry) attempt() attempt { return attempt{e.Generation, e.Attempt, e.Epoch, e.Step} }

// Line is one line of an audit log. Exactly one of its fields is set.
type Line struct{ Computed, Committed *Entry }

// Read returns the lines of an audit log, or nil if the file does not exist. It skips lines that do not parse, because
// a killed worker may leave its last line incomplete.
func Read(t *testing.T, file string) (lines []Line) {
	t.Helper()
	f, err := os.Open(file)
	if os.IsNotExist(err) {
		return nil
	}
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	in := bufio.NewScanner(f)
	in.Buffer(nil, 1<<24)
	for in.Scan() {
		var l Line
		if json.Unmarshal(in.Bytes(), &l) == nil {
			lines = append(lines, l)
		}
	}
	return lines
}

// Committed returns the number of steps that a worker has committed.
func Committed(t *testing.T, file string) (n int) {
	for _, l := range Read(t, file) {
		if l.Committed != nil {
			n++
		}
	}
	return n
}

// Repeated returns how many times a step was started again after the job's set of workers had changed. It takes the
// paths of all workers' audit logs, and a prefix. It counts only the entries whose job key starts with that prefix.
func Repeated(t *testing.T, files []string, job string) int {
	t.Helper()
	type start struct {
		key        string
		generation uint64
		step
	}
	starts, steps := map[start]bool{}, map[step]bool{}
	for _, f := range files {
		for _, l := range Read(t, f) {
			if e := l.Computed; e != nil && strings.HasPrefix(e.Job, job) {
				s := step{e.Epoch, e.Step}
				starts[start{e.Job, e.Generation, s}], steps[s] = true, true
			}
		}
	}
	return len(starts) - len(steps)
}

// step identifies a step of the job, however many attempts it took.
type step struct{ epoch, step int }

// consumed merges the audit logs of all workers, and returns the records of each step by lane (slice of the batch). It
// uses the last committed attempt at each step. This matters if the only worker that committed a step was lost, so that
// the others repeated the step.
//
// The string argument selects a job: only entries whose job key starts with it are counted. Pass "" if there was only
// one job.
func consumed(t *testing.T, files []string, job string) map[step]map[int][]int64 {
	t.Helper()
	lanes := map[attempt]map[int][]int64{}
	last := map[step]attempt{}
	for _, f := range files {
		for _, l := range Read(t, f) {
			switch {
			case l.Computed != nil && !strings.HasPrefix(l.Computed.Job, job), l.Committed != nil && !strings.HasPrefix(l.Committed.Job, job):
			case l.Computed != nil:
				a := l.Computed.attempt()
				if lanes[a] == nil {
					lanes[a] = map[int][]int64{}
				}
				if _, twice := lanes[a][l.Computed.Lane]; twice {
					t.Errorf("lane %d of %+v was computed twice", l.Computed.Lane, a)
				}
				lanes[a][l.Computed.Lane] = l.Computed.Records
			case l.Committed != nil:
				a := l.Committed.attempt()
				s := step{a.epoch, a.step}
				if was, ok := last[s]; !ok || a.generation > was.generation || a.generation == was.generation && a.number > was.number {
					last[s] = a
				}
			}
		}
	}
	steps := map[step]map[int][]int64{}
	for s, a := range last {
		steps[s] = lanes[a]
	}
	return steps
}

// ExactlyOnce checks the audit logs of all workers, and fails the test unless every epoch used each record in [0,
// records) exactly once. It also checks that every step has all of its lanes (slices of the batch), and that every step
// except an epoch's last has a full batch.
//
// The string argument selects a job: only entries whose job key starts with it are counted. Pass "" if there was only
// one job.
func ExactlyOnce(t *testing.T, files []string, job string, epochs, records, batch, lanes int) {
	t.Helper()
	steps := consumed(t, files, job)
	perEpoch := (records + batch - 1) / batch
	if len(steps) != epochs*perEpoch {
		t.Errorf("%d steps were committed, want %d", len(steps), epochs*perEpoch)
	}
	for e := range epochs {
		seen := make([]int, records)
		for s := range perEpoch {
			got := steps[step{e, s}]
			if len(got) != lanes {
				t.Errorf("epoch %d step %d: %d lanes, want %d", e, s, len(got), lanes)
			}
			n := 0
			for _, ids := range got {
				n += len(ids)
				for _, id := range ids {
					seen[id]++
				}
			}
			if want := min(batch, records-s*batch); n != want {
				t.Errorf("epoch %d step %d: %d records, want %d", e, s, n, want)
			}
		}
		for id, n := range seen {
			if n != 1 {
				t.Fatalf("epoch %d: record %d was consumed %d times", e, id, n)
			}
		}
	}
}
