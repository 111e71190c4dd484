package calls

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/buildinfo"
	"github.com/lockstep-ml/lockstep/internal/cluster"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// history is a leader with the jobs of one caller. All their settings count as the same.
type history struct {
	*Clients
	t     *testing.T
	state *cluster.State

	modelFound bool
	searches   int // for a model
}

func newHistory(t *testing.T) *history {
	h := &history{t: t, state: cluster.NewState()}
	h.Clients = &Clients{Config: Config{
		Read:         func(f func(*cluster.State)) { f(h.state) },
		Propose:      func(op cluster.Op) (string, error) { return h.state.Apply(cluster.Command{Op: op}) },
		Text:         func(_ context.Context, inline []byte, _ cluster.Blob) ([]byte, error) { return inline, nil },
		SameSettings: func(context.Context, []byte, []byte) bool { return true },
		Resumption:   func(j *cluster.Job) *cluster.Resume { return &cluster.Resume{Job: j.ID} },
		FindModel: func(context.Context, *cluster.Job) bool {
			h.searches++
			return h.modelFound
		},
	}}
	h.do(&cluster.Upgrade{LogVersion: buildinfo.LogVersion})
	return h
}

func (h *history) do(op cluster.Op) string {
	h.t.Helper()
	id, err := h.Propose(op)
	if err != nil {
		h.t.Fatal(err)
	}
	return id
}

// callWith returns a call with some of these words: callback, max=N, plan=N, data=TEXT.
func callWith(words string) *cluster.Submit {
	op := &cluster.Submit{Name: "a", AttachKey: Key("key"), Call: cluster.Call{Leased: true}, Lanes: 8, MinWorkers: 1, MaxWorkers: 1, Epochs: 1}
	for word := range strings.FieldsSeq(words) {
		switch key, value, _ := strings.Cut(word, "="); key {
		case "callback":
			op.Supervised = true
		case "max":
			op.MaxWorkers = int(value[0] - '0')
		case "plan":
			op.Call.Digest, op.Call.Scale = Key("digest"), value
			op.Lanes = int(value[0] - '0')
		case "data":
			op.TrainManifest = []byte(value)
		}
	}
	op.Spec = fmt.Appendf(nil, "lanes: %d\nworkers: {max: %d}\n", op.Lanes, op.MaxWorkers)
	return op
}

// queue adds a job for the words of callWith. The last may say what becomes of it: watched, cancelled, finished or collected.
// The coordinators lack the model of a finished job.
func (h *history) queue(words string) {
	op := callWith(words)
	id := h.do(op)
	j, _ := h.state.Job(id)
	finish := func() {
		member := cluster.Member{Worker: "w", Address: "w:1", Incarnation: "i"}
		for lane := range op.Lanes {
			member.Lanes = append(member.Lanes, lane)
		}
		h.do(&cluster.Start{Job: id, Generation: 1, Members: []cluster.Member{member}})
		h.do(&cluster.Done{Job: id, Generation: 1, WeightsSHA: "not stored"})
	}

	switch words[strings.LastIndex(words, " ")+1:] {
	case "watched":
		h.watching(j, j.Call.Lease, 1, time.Now())
	case "cancelled":
		h.do(&cluster.Cancel{Job: id})
	case "finished":
		finish()
	case "collected":
		finish()
		h.do(&cluster.Collect{Job: id, Lease: j.Call.Lease})
	}
}

// repeat returns what a call gets: "attaches to ID", "resumes ID" or "queues", and whether it is warned.
func (h *history) repeat(words string) string {
	op := callWith(words)
	id, _, err := h.Attach(h.t.Context(), op, true)
	if err != nil {
		h.t.Fatal(err)
	}

	got := "queues"
	if id != "" {
		got = "attaches to " + id
	} else if op.Resumes != nil {
		got = "resumes " + op.Resumes.Job
	}
	if len(op.Notes) > 0 {
		got += " with a warning"
	}
	return got
}

func TestCallTrainsAgainOnlyIfNoMachineHasItsModel(t *testing.T) {
	for found, want := range map[bool]string{true: "attaches to a-1", false: "queues with a warning"} {
		synctest.Test(t, func(t *testing.T) {
			h := newHistory(t)
			h.modelFound = found
			h.queue("finished")
			if got := h.repeat(""); got != want {
				t.Errorf("the call %s, want: %s", got, want)
			}
		})
	}
}

func TestLostModelIsNotSoughtOnceItsJobIsReplaced(t *testing.T) {
	for replacement, want := range map[string]string{"": "attaches to a-2", "cancelled": "resumes a-2", "collected": "queues", "max=2 collected": "queues"} {
		synctest.Test(t, func(t *testing.T) {
			h := newHistory(t)
			h.queue("finished")
			h.queue(replacement)
			if got := h.repeat(""); got != want || h.searches > 0 {
				t.Errorf("%q: after %d searches the call %s, want: %s", replacement, h.searches, got, want)
			}
		})
	}
}

func TestCallNeverReturnsToAnEarlierJobInSilence(t *testing.T) {
	for _, c := range []struct{ earlier, later, call, want string }{
		{"max=2 cancelled", "max=4 collected", "max=2", "queues"},
		{"max=2 cancelled", "max=4 collected", "max=8", "queues"},
		{"max=2 cancelled", "max=4 cancelled", "max=2", "resumes a-2"},
		{"max=2", "max=4 collected", "max=2", "queues"},
		{"", "collected", "", "queues"},

		{"", "callback", "", "queues"},
		{"", "callback watched", "", "queues"},
		{"", "callback cancelled", "", "resumes a-2"},
		{"callback", "", "callback", "queues"},

		{"plan=2", "plan=4", "plan=2", "queues"},
		{"plan=2", "plan=4 collected", "plan=2", "queues"},
		{"plan=2 cancelled", "plan=4 collected", "plan=2", "queues"},

		// These calls may have run side by side.
		{"", "watched", "", "attaches to a-1 with a warning"},
		{"", "cancelled", "", "attaches to a-1 with a warning"},

		// These are other calls.
		{"", "data=b collected", "", "attaches to a-1"},
		{"plan=2", "plan=4 data=b collected", "plan=2", "attaches to a-1"},
	} {
		synctest.Test(t, func(t *testing.T) {
			h := newHistory(t)
			h.queue(c.earlier)
			h.queue(c.later)
			if got := h.repeat(c.call); got != c.want {
				t.Errorf("%+v: the call %s", c, got)
			}
		})
	}
}

func TestPlanOfASupersededJobIsNotOffered(t *testing.T) {
	for later, want := range map[string]string{
		"plan=4": "a-2", "plan=4 collected": "", "plan=4 cancelled": "", "plan=2 collected": "",
		"plan=2 data=fold collected": "a-1",
	} {
		h := newHistory(t)
		h.queue("plan=2")
		h.queue(later)

		got := ""
		if j := Planned(h.state, "", &pb.SurveyRequest{AttachKey: "key", CallDigest: "digest"}); j != nil {
			got = j.ID
		}
		if got != want {
			t.Errorf("after %q: got the plan of %q, want %q", later, got, want)
		}
	}
}
