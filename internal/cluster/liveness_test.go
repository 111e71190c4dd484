package cluster

import (
	"cmp"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

var labs = flag.Int("labs", 0, "the number of random clusters in TestEveryJobGetsItsTurn; the default depends on the tier")

const (
	labStep  = time.Minute // the time of one step of any job
	labHours = 28          // longer than a job of a user with three queues may wait
	// otherTurns is how many turns of others an overdue job may wait for.
	otherTurns = 16
)

// lab is a random cluster whose workers train, save and upload by themselves. It writes the lines of a scenario.
type lab struct {
	*script
	random  *rand.Rand
	specs   []string                     // the line "up" of each worker
	disks   map[string]map[string]Cursor // worker -> job -> its newest checkpoint
	served  map[string]time.Time         // job -> when it last trained, or had no claim to
	stopped map[string][]time.Time       // job -> its suspensions since the last event
	starts  map[string][]time.Time       // and its generations
	history []string
}

// Whatever users, priorities, labels, quotas and sizes a cluster has, and whichever workers fail or are drained, no
// decision is refused, the first job of each queue gets turns, and no job is suspended again and again.
func TestEveryJobGetsItsTurn(t *testing.T) {
	for seed := range cmp.Or(*labs, tier.Below(tier.CI, 2, 12)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			l := newLab(t, uint64(seed))
			for step := range int(labHours * time.Hour / labStep) {
				if step < 240 && l.random.IntN(10) == 0 {
					l.event()
				}
				l.train()
				l.decide()
				if step%10 == 0 {
					l.checkWaits()
				}
				l.now = l.now.Add(labStep)
			}
		})
	}
}

func newLab(t *testing.T, seed uint64) *lab {
	l := &lab{script: newScript(t), random: rand.New(rand.NewPCG(seed, 1)), disks: map[string]map[string]Cursor{}, served: map[string]time.Time{}}
	for i := range 2 + l.random.IntN(6) {
		l.specs = append(l.specs, fmt.Sprint(l.pick(" memory=1000", " memory=550", " memory=250"), l.pick("", " speed=20", " speed=80"), l.pick("", " labels=a", " labels=b", " labels=a,b")))
		l.disks[fmt.Sprint("w", i)] = map[string]Cursor{}
		l.line("up w%d%s", i, l.specs[i])
	}
	return l
}

func (l *lab) pick(of ...string) string { return of[l.random.IntN(len(of))] }

func (l *lab) record(format string, args ...any) {
	l.history = append(l.history, l.now.Format("15:04:05 ")+fmt.Sprintf(format, args...))
}

func (l *lab) line(format string, args ...any) {
	l.record("> "+format, args...)
	l.do(strings.Fields(fmt.Sprintf(format, args...)))
}

func (l *lab) fail(format string, args ...any) {
	l.t.Fatalf("%s\n%s", fmt.Sprintf(format, args...), strings.Join(l.history, "\n"))
}

// event does something that a user, an administrator or a machine may do.
func (l *lab) event() {
	l.stopped, l.starts = map[string][]time.Time{}, map[string][]time.Time{}
	i, user := l.random.IntN(len(l.specs)), l.pick("anna", "ben", "cleo", "dan")
	id := fmt.Sprint("w", i)
	switch n := l.random.IntN(20); {
	case n < 9:
		least := 1 + l.random.IntN(len(l.specs))*l.random.IntN(2)
		l.line("submit %s owner=%[1]s min=%d max=%d%s%s%s%s", user, least, least+l.random.IntN(9-least),
			l.pick("", "", "", " priority=1", " priority=-1"), l.pick("", "", "", " labels=a", " labels=b"), l.pick("", "", " lane=100", " lane=300"),
			l.pick("", "", " work=3000 bytes=10", " work=100 bytes=400"))
	case n < 10:
		l.line("limit %s workers=%d", user, 1+i)
	case n < 12:
		l.line("down %s", id)
	case n < 16:
		l.line("up %s@%d%s", id, len(l.history), l.specs[i])
	case n < 17:
		l.line("drain %s", id)
	case n < 18:
		l.line("undrain %s", id)
	case n < 19:
		if j := l.state.memberOf(id); j != nil {
			l.line("fail %s %s only", j.ID, id)
		}
	case len(l.state.jobs) > 0:
		l.line("cancel %s", l.state.Recent()[l.random.IntN(len(l.state.jobs))].ID)
	}
}

// train lets every intact generation make a step, and the workers save and upload what they should. No job ends.
func (l *lab) train() {
	for _, j := range l.state.Recent() {
		if k := j.Handover(); k != nil && slices.ContainsFunc(k.Workers, func(id string) bool { return l.workers[id].Connected }) {
			l.do([]string{"stored", j.ID, fmt.Sprintf("0/%d", k.Cursor.Step)})
		}
		if j.Phase != Running || slices.ContainsFunc(j.Members, func(m Member) bool { return l.workers[m.Worker].Incarnation != m.Incarnation }) {
			continue
		}
		at := j.floorCursor()
		for _, m := range j.Members {
			at.Step = max(at.Step, l.workers[m.Worker].Held[j.Key].Step)
		}
		at.Step++
		l.must(&Progress{Job: j.ID, Generation: j.Generation, Cursor: at})
		for _, m := range j.Members {
			if l.workers[m.Worker].Held[j.Key], l.served[j.ID] = at, l.now; at.Step%2 == 0 {
				l.disks[m.Worker][j.Key] = at
				l.must(&Saved{Job: j.ID, Worker: m.Worker, Cursor: at, SHA256: "sha of " + at.String()})
			}
		}
		if k := j.Floor(); k != nil && !k.Stored {
			l.must(&Stored{Job: j.ID, Key: j.Key, Blob: k.blob(), Cursor: &k.Cursor})
		}
	}
	l.answer(func(string) bool { return true })
}

func (l *lab) must(op Op) {
	if _, err := l.state.Apply(Command{At: l.now, Node: "c1", Op: op}); err != nil {
		l.fail("refused: %v", err)
	}
}

// release leaves the workers only their checkpoints of jobs of which they are no members.
func (l *lab) release() {
	for id, w := range l.workers {
		if j := l.state.memberOf(id); j != nil && j.Turn.Saving && w.Vacated == j.Key && w.VacatedGeneration == j.Generation {
			l.disks[id][j.Key] = w.Held[j.Key]
		}
		maps.DeleteFunc(w.Held, func(key string, _ Cursor) bool { return !isMember(l.state.jobs[key], w) })
		for key, at := range l.disks[id] {
			if _, ok := w.Held[key]; !ok {
				w.Held[key] = at
			}
		}
	}
}

// decide applies the decisions of Plan until there are none.
func (l *lab) decide() {
	for range 8 {
		l.release()
		decisions := Plan(l.state, l.view())
		if len(decisions) == 0 {
			return
		}
		for _, d := range decisions {
			l.record("%s", d)
			l.must(d.Op)
			l.checkDecision(d)
		}
	}
	l.fail("Plan does not come to rest")
}

func (l *lab) checkDecision(d Decision) {
	switch op := d.Op.(type) {
	case *Start:
		times := append(l.starts[d.Job], l.now)
		if l.starts[d.Job] = times; len(times) > 12 && l.now.Sub(times[len(times)-13]) < time.Hour {
			l.fail("%s had 13 generations in an hour", d.Job)
		}
		for _, m := range op.Members {
			if !l.state.Serves(m.Worker, l.workers[m.Worker].Labels, l.state.jobs[d.Job].Labels) {
				l.fail("%s is not welcome in %s", m.Worker, d.Job)
			}
		}
	case *Preempt:
		times := append(l.stopped[d.Job], l.now)
		if l.stopped[d.Job] = times; len(times) > 6 && l.now.Sub(times[len(times)-7]) < time.Hour {
			l.fail("%s was suspended seven times in an hour", d.Job)
		}
	}
}

// checkWaits fails if the first job of a queue that could run has not for too long. The queues of a user take their overdue
// turns one after the other.
func (l *lab) checkWaits() {
	p, first, queues := newPlanner(l.state, l.view()), map[string]bool{}, map[string][]int{}
	for _, j := range p.jobs {
		if !slices.Contains(queues[j.Owner], j.Priority) {
			queues[j.Owner] = append(queues[j.Owner], j.Priority)
		}
	}
	for _, j := range p.jobs {
		queue := fmt.Sprint(j.Owner, j.Priority)
		usable, _ := split(p.ranked, func(w Worker) bool { return p.eligible(j, w) && !barred(j, w) })
		if n := len(j.fit(nil, usable, 0)); j.Phase.Ended() || first[queue] || n == 0 || n > p.quota(j.Owner) {
			delete(l.served, j.ID)
			continue
		}
		if first[queue] = true; l.served[j.ID].IsZero() {
			l.served[j.ID] = l.now
		}
		if l.now.Sub(l.served[j.ID]) > time.Duration(len(queues[j.Owner])*overdueSlices+otherTurns)*DefaultTimeSlice {
			l.fail("%s starves: %s", j.ID, j.Reason)
		}
	}
}
