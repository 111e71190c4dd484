package cluster

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/lockstep-ml/lockstep/internal/perf/cost"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// commandGenerator draws random commands for a state, both sensible and nonsensical.
type commandGenerator struct {
	*rand.Rand
	now time.Time
}

func (d *commandGenerator) worker() string { return fmt.Sprintf("w%d", d.IntN(6)) }

func (d *commandGenerator) cursor() Cursor { return Cursor{int32(d.IntN(3)), d.Int64N(20)} }

func (d *commandGenerator) history() []EpochResult {
	var h []EpochResult
	for i := range d.IntN(4) {
		loss := Number([]float64{0.5, math.NaN(), math.Inf(1), -0.25}[d.IntN(4)])
		h = append(h, EpochResult{Epoch: int32(i), TrainLoss: 1, TestLoss: &loss, TrainMetrics: map[string]Number{"accuracy": loss}})
	}
	return h
}

func (d *commandGenerator) view() View {
	v := View{Now: d.now, Settled: d.IntN(10) > 0, TimeSlice: time.Duration(d.IntN(3)) * time.Second}
	for i := range 6 {
		if d.IntN(4) > 0 {
			v.Workers = append(v.Workers, Worker{ID: fmt.Sprintf("w%d", i), Address: fmt.Sprint("a", d.IntN(3)), Incarnation: fmt.Sprint(d.IntN(5) / 4),
				Labels: []string{"", "x"}[d.IntN(2)], Memory: d.Int64N(10), Speed: float64(d.IntN(3)) * 1e9, Ready: fmt.Sprint("j-", d.IntN(3)), ReadyAt: d.now.Add(-time.Minute),
				Connected: d.IntN(5) > 0, Held: map[string]Cursor{"j-1": d.cursor(), "j-2": d.cursor()}, Network: d.network()})
		}
	}
	return v
}

func (d *commandGenerator) network() Network {
	n := Network{Job: "j-1", Generation: d.Uint64N(5), Steps: d.IntN(9), Time: 10 * time.Second, Waiting: time.Duration(d.IntN(11)) * time.Second, Probes: map[string]time.Duration{}}
	for range 3 {
		n.Probes[d.worker()] = time.Duration(d.IntN(2000)) * time.Millisecond
	}
	return n
}

func (d *commandGenerator) callOp(id string) Op {
	lease := uint64(d.now.UnixMilli()) * d.Uint64N(2)
	attach := &Attach{Job: id, RequestID: fmt.Sprint(d.IntN(9)), Call: Call{Leased: d.IntN(3) > 0}, Supervised: d.IntN(3) > 0, MinWorkers: d.IntN(3), MaxWorkers: d.IntN(5)}
	return []Op{attach, attach, &RestoreLease{id, lease}, &Collect{Job: id, Lease: lease}, &Cancel{Job: id, Lease: &lease}}[d.IntN(5)]
}

func (d *commandGenerator) op(s *State) Op {
	jobs := s.Jobs()
	id, generation := "nonsense-7", d.Uint64N(3)
	if len(jobs) > 0 && d.IntN(20) > 0 {
		j := jobs[d.IntN(len(jobs))]
		id, generation = j.ID, j.Generation
		if d.IntN(10) == 0 {
			generation += d.Uint64N(3) - 1
		}
	}
	if s.Writes(callsVersion) && d.IntN(8) == 0 {
		return d.callOp(id)
	}
	switch d.IntN(24) {
	case 0:
		if len(jobs) < 4 {
			o := &Submit{RequestID: fmt.Sprint(d.IntN(6)), Name: "j", Priority: d.IntN(3), Lanes: d.IntN(9), MinWorkers: d.IntN(3), MaxWorkers: d.IntN(5), Epochs: 2, StepsPerEpoch: 20,
				Data: []string{"", "d0@1", "d1@2"}[d.IntN(3)], Owner: []string{"", "anna", "anna", "ben"}[d.IntN(4)], Verifies: d.IntN(2) == 0, Labels: []string{"", "", "x"}[d.IntN(3)]}
			o.Cost = cost.Job{Lanes: o.Lanes, Forward: float64(d.IntN(3)) * 1e9, Bytes: 1e8, Memory: cost.NewMemory(o.Lanes, func(lanes int) float64 { return float64(lanes + 1) }, 0)}
			return o
		}
		return &Note{Job: id, Worker: d.worker(), Message: "ok \xff"}
	case 1:
		return &Start{Job: id, Generation: generation + 1, Members: []Member{{Worker: d.worker(), Lanes: []int{d.IntN(9) - 1}}, {Worker: d.worker()}}}
	case 2, 3:
		return &Progress{Job: id, Generation: generation, Cursor: d.cursor(), History: d.history()}
	case 4, 5, 6:
		return &Saved{Job: id, Worker: d.worker(), Cursor: d.cursor(), SHA256: fmt.Sprint("s", d.IntN(8)/7), Bytes: 7, Copied: d.IntN(4) == 0}
	case 7, 8:
		return &Broken{Job: id, Generation: generation, Blame: Blame{Worker: d.worker(), Suspect: d.worker(), Error: "x"}}
	case 9:
		return &Fail{Job: id, Generation: generation, Worker: d.worker(), Error: "bad", WorkerOnly: d.IntN(4) > 0}
	case 10:
		return &Done{Job: id, Generation: generation, WeightsSHA: "f00", History: d.history()}
	case 11:
		return &Cancel{Job: id}
	case 12:
		return &Resume{Job: id, Present: []string{d.worker()}}
	case 20:
		return &Drain{Workers: []string{d.worker()}, Return: d.IntN(3) > 0}
	case 21:
		return &Archive{Job: id}
	case 22:
		if d.IntN(2) == 0 {
			return &Vacate{Job: id, Generation: generation}
		}
		return &Preempt{Job: id, Generation: generation, Orderly: d.IntN(2) == 0}
	case 19:
		return &Invite{Job: id, Workers: []Invitation{{Worker: d.worker(), Incarnation: "0"}, {Worker: d.worker(), Incarnation: "0", At: d.now, Busy: time.Minute}}}
	case 18:
		return &Pass{Time: time.Duration(d.IntN(3)-1) * time.Hour}
	case 17:
		return &Verdict{Job: id, Generation: generation, Worker: d.worker(), Faster: 2, Until: d.now.Add(time.Minute)}
	case 13:
		return &Delete{Job: id}
	case 14:
		return &AddData{Name: fmt.Sprint("d", d.IntN(2)), Root: fmt.Sprint(d.IntN(3))}
	case 15:
		return &RemoveData{Name: fmt.Sprint("d", d.IntN(2)), Version: d.IntN(4)}
	case 16:
		return &Restrict{User: []string{"", "anna"}[d.IntN(2)], Remove: d.IntN(5) == 0, Limit: Limit{Workers: new(d.IntN(6) - 1), Jobs: new(d.IntN(4)), Priority: new(d.IntN(4) - 1)}}
	}
	return &Hold{Job: id, Generation: generation, Reason: "because"}
}

// Two replicas that apply the same log are equal, even if one is restored from a
// snapshot in between, and every state on the way satisfies the invariants.
func TestReplicasAgree(t *testing.T) {
	for seed := range uint64(10) {
		d := &commandGenerator{Rand: rand.New(rand.NewPCG(seed, 1)), now: time.Unix(5000, 0).UTC()}
		a, b := NewState(), NewState()
		if seed%2 == 0 {
			a.logVersion = []uint32{callsVersion, deathsVersion}[seed/2%2]
			b.logVersion = a.logVersion
		}
		for step := range 200 {
			d.now = d.now.Add(time.Duration(d.Int64N(int64(time.Second))))
			ops := []Op{d.op(a)}
			if d.IntN(2) == 0 {
				ops = nil
				for _, decision := range Plan(a, d.view()) {
					ops = append(ops, decision.Op)
				}
			}
			for _, op := range ops {
				before := a.Clone()
				errA := applyLogged(t, a, d.now, op)
				errB := applyLogged(t, b, d.now, op)
				if fmt.Sprint(errA) != fmt.Sprint(errB) {
					t.Fatalf("seed %d step %d: %T: answers differ: %v, %v", seed, step, op, errA, errB)
				}
				checkStep(t, before, a, errA)
			}
			if d.IntN(10) == 0 {
				b = restored(t, b)
			}
		}
		if x, y := snapshotOf(t, a), snapshotOf(t, b); !bytes.Equal(x, y) {
			t.Fatalf("seed %d: replicas differ:\n%s\n%s", seed, x, y)
		}
	}
}

func applyLogged(t *testing.T, s *State, at time.Time, op Op) error {
	t.Helper()
	data, err := Command{At: at, Node: "c1", Op: op}.Encode()
	if err != nil {
		t.Fatal(err)
	}
	c, err := Decode(data)
	if err != nil {
		t.Fatalf("%s: %v", data, err)
	}
	_, err = s.Apply(c)
	return err
}

func snapshotOf(t *testing.T, s *State) []byte {
	t.Helper()
	b, err := s.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func restored(t *testing.T, s *State) *State {
	t.Helper()
	b := snapshotOf(t, s)
	r, err := Restore(bytes.NewReader(b))
	if err != nil {
		t.Fatal(err)
	}
	if again := snapshotOf(t, r); !bytes.Equal(b, again) {
		t.Fatalf("a restored state differs:\n%s\n%s", b, again)
	}
	return r
}

// checkStep checks that one command kept the invariants of the package comment.
func checkStep(t *testing.T, before, after *State, refusal error) {
	t.Helper()
	known := errors.Is(refusal, ErrNotFound) || errors.Is(refusal, ErrNoData) || errors.Is(refusal, ErrStale) || errors.Is(refusal, ErrPhase) || errors.Is(refusal, ErrLimit) || errors.Is(refusal, ErrInvalid)
	if refusal != nil && !known && !errors.Is(refusal, ErrReplaced) {
		t.Fatalf("refused with an unknown error: %v", refusal)
	}
	owner := map[string]string{}
	for _, j := range after.Jobs() {
		if old, err := before.Job(j.ID); err == nil {
			if refusal != nil && old != j {
				t.Fatalf("%s changed though the command was refused: %v", j.ID, refusal)
			}
			if j.Generation < old.Generation {
				t.Fatalf("%s: generation %d after %d", j.ID, j.Generation, old.Generation)
			}
			if j.Cursor.Compare(old.Cursor) < 0 || Epochs(j.History) < Epochs(old.History) {
				t.Fatalf("%s went back: %v %v", j.ID, old.Cursor, j.Cursor)
			}
		}
		if len(j.Events) > MaxEvents || len(j.Checkpoints) > MaxCheckpoints || len(j.Blames) > maxBlames {
			t.Fatalf("%s is unbounded: %d events, %d checkpoints, %d blames", j.ID, len(j.Events), len(j.Checkpoints), len(j.Blames))
		}
		if !slices.IsSortedFunc(j.Checkpoints, func(a, b Checkpoint) int { return a.Cursor.Compare(b.Cursor) }) {
			t.Fatalf("%s: checkpoints are not in order: %v", j.ID, j.Checkpoints)
		}
		lanes := 0
		for _, m := range j.Members {
			if other := owner[m.Worker]; j.Phase.Holds() && other != "" {
				t.Fatalf("%s is a member of %s and %s", m.Worker, other, j.ID)
			}
			if j.Phase.Holds() {
				owner[m.Worker] = j.ID
			}
			lanes += len(m.Lanes)
		}
		for _, i := range j.Invited {
			if other := owner[i.Worker]; other != "" || j.Phase.Ended() {
				t.Fatalf("%s is invited to %s, which is %s, and reserved for %q", i.Worker, j.ID, j.Phase, other)
			}
			owner[i.Worker] = j.ID
		}
		if j.Phase == Running && (lanes != j.Lanes || len(j.Members) < j.MinWorkers || len(j.Members) > j.MaxWorkers) {
			t.Fatalf("%s runs with %d of %d lanes on %d members", j.ID, lanes, j.Lanes, len(j.Members))
		}
	}
	if !maps.Equal(owner, after.reserved) {
		t.Fatalf("the index of reservations is %v, want %v", after.reserved, owner)
	}
}

// For any state and view, the decisions of Plan are accepted and give no worker more lanes than fit. After they
// have been applied Plan returns none.
func TestPlanComesToRest(t *testing.T) {
	for seed := range tier.Below[uint64](tier.CI, 150, 600) {
		d := &commandGenerator{Rand: rand.New(rand.NewPCG(seed, 2)), now: time.Unix(5000, 0).UTC()}
		s := NewState()
		for range 12 {
			for range 10 {
				d.now = d.now.Add(time.Duration(d.Int64N(int64(2 * time.Second))))
				_, _ = s.Apply(Command{At: d.now, Op: d.op(s)}) // many are nonsense
			}
			planUntilRest(t, seed, s, d.view())
		}
	}
}

func planUntilRest(t *testing.T, seed uint64, s *State, v View) {
	t.Helper()
	for round := 0; ; round++ {
		decisions := Plan(s, v)
		if again := Plan(s.Clone(), v); fmt.Sprint(decisions) != fmt.Sprint(again) {
			t.Fatalf("seed %d: two answers: %v, %v", seed, decisions, again)
		}
		if len(decisions) == 0 {
			return
		}
		if round == 8 {
			t.Fatalf("seed %d: no rest: %v", seed, decisions)
		}
		for _, decision := range decisions {
			before := s.Clone()
			if _, err := s.Apply(Command{At: v.Now, Op: decision.Op}); err != nil {
				t.Fatalf("seed %d: %s of %v: refused: %v", seed, decision, decisions, err)
			}
			checkStep(t, before, s, nil)
			if _, ok := decision.Op.(*Start); ok {
				checkMemory(t, seed, s.jobs[decision.Job], v)
			}
		}
	}
}

// checkMemory checks that each member of j has room for its lanes, and for the others' if it verifies them.
func checkMemory(t *testing.T, seed uint64, j *Job, v View) {
	t.Helper()
	for _, w := range v.Workers {
		for _, m := range j.Members {
			computes := m.Worker == w.ID || j.Verifies && j.Member(w.ID) != nil
			if computes && w.Memory > 0 && j.Cost.Memory.Need(len(m.Lanes), 1) > float64(w.Memory) {
				t.Fatalf("seed %d: %s has %d bytes for %d lanes of %s: %s", seed, w.ID, w.Memory, len(m.Lanes), j.ID, j.Reason)
			}
		}
	}
}

// settle plans and applies the decisions, as log entries, until there are none.
func settle(tb testing.TB, s *State, v View) (decisions int) {
	for range 30 { // expiry takes a round for every maxExpiries jobs
		round := Plan(s, v)
		if decisions += len(round); len(round) == 0 {
			return decisions
		}
		for _, d := range round {
			entry, err := Command{At: v.Now, Node: "c1", Op: d.Op}.Encode()
			if err != nil {
				tb.Fatal(err)
			}
			c, err := Decode(entry)
			if err == nil {
				_, err = s.Apply(c)
			}
			if err != nil {
				tb.Fatal(d, ": ", err)
			}
		}
	}
	tb.Fatal("Plan does not come to rest")
	return 0
}
