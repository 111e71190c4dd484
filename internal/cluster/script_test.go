package cluster

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

// script runs the scenarios in testdata/plan. A scenario is a list of blocks: lines
// that change the state or the view, then "----" and the decisions of Plan. Each
// block plans, applies the decisions and plans again until nothing is left to decide.
//
//	submit NAME [min=1] [max=8] [prefer=0] [lanes=8] [priority=0] [owner=USER] [verify=1] [labels=A,B] [level=N] [COST]
//	                 COST is steps=300, work=GFLOP per step, bytes=MB or kb=KB per all-reduce, lane=MB of memory per lane
//	limit [USER] [workers=N] [jobs=N] [priority=N] [remove]
//	up W[@INCARNATION] [at=HOST] [memory=MB] [available=MB] [throttled=PERCENT] [threads=N] [speed=GFLOPS] [labels=A,B] [level=N] [JOB=EPOCH/STEP[@GENERATION] …]
//	                 worker is alive and holds these states
//	slow W…          they answer invitations and suspensions only at "ready W…"; others do so at once
//	manual JOB       it makes only the progress that the script names; others make their first step at "wait"
//	holds W JOB EPOCH/STEP   the worker has this state
//	down W…          worker is lost            away W…  its stream broke a moment ago
//	pace W JOB N     worker computes N records per second in the job's current generation
//	cores W SET WAIT   worker runs on this set of two CPUs, and waits for one this fraction of the time
//	network JOB STEPS WAITING [W-W=MS …] [tuning]   all members measured STEPS per second, a share of
//	                 WAITING, and the time of a probe between two workers in ms (others: 1)
//	waits W WAITING  one member measured another share
//	wait DURATION    time passes               unsettled | settled
//	clock DURATION   the leader's clock jumps
//	keep DURATION    ended jobs are kept so long
//	progress JOB EPOCH/STEP    saved JOB W EPOCH/STEP [copied]    broken JOB W SUSPECT
//	fail JOB W [only]          done JOB                  cancel JOB   resume JOB
//	stored JOB EPOCH/STEP [SUFFIX OF THE KEY]    lost JOB EPOCH/STEP
//	mismatch JOB W…  one worker was outvoted, or several are suspects
//	draining [W…]    these workers stop        upgrade   the edition rises
//	stopped W        its process has announced its stop
//	show JOB         prints the job's phase and reason after planning
//	unused JOB       prints why workers stay free      why  prints why jobs are slow
//	callback JOB [silent]   the job begins to wait for its client      returns JOB   the wait ends
//	drain W…         undrain W…
type script struct {
	t        *testing.T
	state    *State
	now      time.Time
	workers  map[string]Worker
	settled  bool
	draining []string
	stopped  map[string]string
	edition  uint32
	keep     time.Duration
	show     []string
	unused   []string
	manual   map[string]bool // workers and jobs
	clients  map[string]ClientWait
	out      strings.Builder
	// before, if set, sees each operation before it is applied.
	before func(Op)
}

var update = flag.Bool("update", false, "rewrite testdata")

func TestPlanScenarios(t *testing.T) {
	files, err := filepath.Glob("testdata/plan/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatalf("no scenarios: %v", err)
	}
	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) {
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			got := newScript(t).run(string(text))
			if *update {
				if err := os.WriteFile(file, []byte(got), 0o644); err != nil {
					t.Fatal(err)
				}
			}
			if diff := cmp.Diff(string(text), got); diff != "" {
				t.Errorf("-want +got:\n%s", diff)
			}
		})
	}
}

func newScript(t *testing.T) *script {
	return &script{t: t, state: NewState(), now: time.Unix(1_000_000, 0).UTC(), workers: map[string]Worker{}, settled: true, manual: map[string]bool{}, clients: map[string]ClientWait{}}
}

// run executes a scenario and returns its text with the actual decisions.
func (s *script) run(text string) string {
	expected := false
	for line := range strings.Lines(text) {
		line = strings.TrimRight(line, "\n")
		switch {
		case line == "----":
			expected = true
			fmt.Fprintln(&s.out, line)
			s.plan()
		case line == "":
			expected = false
			fmt.Fprintln(&s.out)
		case expected, strings.HasPrefix(line, "# refused"), strings.HasPrefix(line, "# slow:"):
		default:
			fmt.Fprintln(&s.out, line)
			if !strings.HasPrefix(line, "#") {
				s.do(strings.Fields(line))
			}
		}
	}
	return s.out.String()
}

func (s *script) plan() {
	for round := 0; ; round++ {
		decisions := Plan(s.state, s.view())
		if len(decisions) == 0 {
			break
		}
		if round == 8 {
			s.t.Fatal("Plan does not come to rest")
		}
		for _, d := range decisions {
			fmt.Fprintln(&s.out, d)
			if _, err := s.apply(d.Op); err != nil {
				fmt.Fprintln(&s.out, " refused:", err)
			}
		}
		s.answer(func(id string) bool { return !s.manual[id] })
	}
	for _, id := range s.show {
		j, err := s.state.Job(id)
		if err != nil {
			s.t.Fatal(err)
		}
		fmt.Fprintf(&s.out, "%s is %s at generation %d: %s\n", id, j.Phase, j.Generation, j.WithOccupants(func() string { return Occupants(s.state.Recent()) }))
	}
	for _, id := range s.unused {
		fmt.Fprintf(&s.out, "%s: %s\n", id, Unused(s.state, s.view(), id))
	}
	s.show, s.unused = nil, nil
}

func (s *script) view() View {
	v := View{Now: s.now, Settled: s.settled, KeepFor: s.keep, Draining: s.draining, Stopped: s.stopped, Edition: s.edition, Clients: s.clients}
	for _, w := range s.workers {
		v.Workers = append(v.Workers, w)
	}
	return v
}

func (s *script) apply(op Op) (string, error) {
	if s.before != nil {
		s.before(op)
	}
	data, err := Command{At: s.now, Node: "c1", Op: op}.Encode()
	if err != nil {
		s.t.Fatal(err)
	}
	c, err := Decode(data)
	if err != nil {
		s.t.Fatal(err)
	}
	return s.state.Apply(c)
}

func (s *script) do(f []string) {
	s.t.Helper()
	arg := func(i int) string {
		if i < len(f) {
			return f[i]
		}
		return ""
	}
	var op Op
	switch f[0] {
	case "submit":
		n := func(key string, def int) int { return option(f[2:], key, def) }
		op = &Submit{Name: f[1], Cost: scriptCost(f), Verifies: n("verify", 0) == 1, MemoryAdvice: "use a smaller model", Priority: n("priority", 0), Lanes: n("lanes", 8), MinWorkers: n("min", 1),
			MaxWorkers: n("max", 8), PreferWorkers: n("prefer", 0), Epochs: 3, StepsPerEpoch: 100, VerifyAll: n("verify", 0) == 1, Owner: word(f, "owner"), Labels: word(f, "labels"),
			MinLevel: uint32(n("level", 0))}
	case "limit":
		op = restriction(f)
	case "drain", "undrain":
		op = &Drain{Workers: f[1:], Return: f[0] == "undrain"}
	case "waits":
		w := s.workers[f[1]]
		fraction, _ := strconv.ParseFloat(f[2], 64)
		w.Network.Waiting = time.Duration(fraction * float64(w.Network.Time))
		s.workers[f[1]] = w
	case "callback":
		s.clients[f[1]] = ClientWait{}
		if arg(2) == "silent" {
			s.clients[f[1]] = ClientWait{Silent: time.Second}
		}
	case "returns":
		delete(s.clients, f[1])
	case "why":
		fmt.Fprintln(&s.out, "# slow:", Slow(s.state, s.view()))
	case "up":
		s.up(f)
	case "down":
		for _, id := range f[1:] {
			delete(s.workers, id)
		}
	case "away":
		w := s.workers[f[1]]
		w.Connected = false
		s.workers[f[1]] = w
	case "pace":
		w := s.workers[f[1]]
		records, err := strconv.ParseFloat(f[3], 64)
		if err != nil {
			s.t.Fatal(err)
		}
		w.Pace = Pace{Job: f[2], Generation: s.generation(f[2]), Records: records}
		s.workers[f[1]] = w
	case "cores":
		w := s.workers[f[1]]
		wait, err := strconv.ParseFloat(f[3], 64)
		if err != nil {
			s.t.Fatal(err)
		}
		w.Cores.Set, w.Cores.Count, w.Cores.Wait = f[2], 2, wait
		s.workers[f[1]] = w
	case "network":
		s.measure(f[1:])
	case "wait", "keep", "clock":
		d, err := time.ParseDuration(f[1])
		if err != nil {
			s.t.Fatal(err)
		}
		if f[0] == "keep" {
			s.keep = d
			return
		}
		if f[0] == "wait" {
			s.firstSteps()
			s.awaitClients(d)
		}
		s.now = s.now.Add(d)
		for ; f[0] == "wait" && d > 0; d -= MaxPass {
			if _, err := s.apply(&Pass{Time: min(d, MaxPass)}); err != nil {
				s.t.Fatal(err)
			}
		}
	case "settled", "unsettled":
		s.settled = f[0] == "settled"
	case "progress":
		op = &Progress{Job: f[1], Generation: s.generation(f[1]), Cursor: parseCursor(s.t, f[2])}
	case "saved":
		at := parseCursor(s.t, f[3])
		op = &Saved{Job: f[1], Worker: f[2], Cursor: at, SHA256: "sha of " + at.String(), Copied: arg(4) == "copied"}
	case "stored", "lost":
		at := parseCursor(s.t, f[2])
		blob := Blob{SHA256: "sha of " + at.String()}
		if op = (&Lost{Job: f[1], Blob: blob}); f[0] == "stored" {
			op = &Stored{Job: f[1], Key: f[1] + arg(3), Blob: blob, Cursor: &at}
		}
	case "mismatch":
		op = &Mismatch{Job: f[1], Key: s.state.jobs[f[1]].Key, Suspects: f[2:], Outvoted: len(f) == 3, Error: "wrong bits"}
	case "draining":
		s.draining = f[1:]
	case "stopped":
		s.stopped = map[string]string{f[1]: s.workers[f[1]].Incarnation}
	case "upgrade":
		s.edition++
	case "broken":
		op = &Broken{Job: f[1], Generation: s.generation(f[1]), Blame: Blame{Worker: f[2], Suspect: arg(3), Error: "timeout"}}
	case "fail":
		op = &Fail{Job: f[1], Generation: s.generation(f[1]), Worker: f[2], Error: "bad disk", WorkerOnly: arg(3) == "only"}
	case "done":
		op = &Done{Job: f[1], Generation: s.generation(f[1]), WeightsSHA: "abc"}
	case "cancel":
		op = &Cancel{Job: f[1]}
	case "resume":
		j, err := s.state.Job(f[1])
		if err != nil {
			s.t.Fatal(err)
		}
		op = s.view().Resume(j)
	case "slow", "manual":
		for _, id := range f[1:] {
			s.manual[id] = true
		}
	case "ready":
		s.answer(func(id string) bool { return slices.Contains(f[1:], id) })
	case "holds":
		s.workers[f[1]].Held[f[2]] = parseCursor(s.t, f[3])
	case "unused":
		s.unused = append(s.unused, f[1])
	case "show":
		s.show = append(s.show, f[1])
	default:
		s.t.Fatalf("unknown line %q", f)
	}
	if op != nil {
		if _, err := s.apply(op); err != nil {
			fmt.Fprintln(&s.out, "# refused:", err)
		}
	}
}

func restriction(f []string) *Restrict {
	o := &Restrict{Remove: slices.Contains(f, "remove")}
	if !strings.Contains(f[1], "=") {
		o.User = f[1]
	}
	if word(f, "workers") != "" {
		o.Limit.Workers = new(option(f, "workers", 0))
	}
	if word(f, "jobs") != "" {
		o.Limit.Jobs = new(option(f, "jobs", 0))
	}
	if word(f, "priority") != "" {
		o.Limit.Priority = new(option(f, "priority", 0))
	}
	return o
}

func (s *script) generation(id string) uint64 {
	j, err := s.state.Job(id)
	if err != nil {
		s.t.Fatal(err)
	}
	return j.Generation
}

func option(fields []string, key string, def int) int {
	v := word(fields, key)
	if v == "" {
		return def
	}
	n, err := strconv.Atoi(v)
	if err != nil {
		panic(err)
	}
	return n
}

// word returns the value of key=value among the fields, or "".
func word(fields []string, key string) string {
	for _, f := range fields {
		if v, ok := strings.CutPrefix(f, key+"="); ok {
			return v
		}
	}
	return ""
}

func parseCursor(t *testing.T, s string) Cursor {
	t.Helper()
	var c Cursor
	if _, err := fmt.Sscanf(s, "%d/%d", &c.Epoch, &c.Step); err != nil {
		t.Fatalf("cursor %q: %v", s, err)
	}
	return c
}
