package sim

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/internal/transport/join"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/pkg/client"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

var yearJobs = flag.Int("jobs", 48, "number of jobs in TestYear")

const (
	year        = 372 * 24 * time.Hour // outlasts every certificate that is not renewed
	yearWorkers = 4
	yearSlice   = time.Second
	// workerBudget holds about ten models. The last worker has no budget, but a disk of twice this size.
	workerBudget = 64 << 10
)

// bursts returns how often the cluster works in the year. Each start costs as much CPU time as ten jobs.
func bursts() int { return min(max(*yearJobs/200, 3), 12) }

// lab is a cluster with TLS, its users, and what they know of their jobs.
type lab struct {
	*cluster
	calm  string // the hash of the long job
	admin *user
	users []*user

	dueRuns map[string]map[string]bool // coordinator -> the runs that it should delete in the next burst

	mu       sync.Mutex              // guards what follows
	models   map[string]string       // job -> hash, of the succeeded jobs that no user has deleted
	followed map[string]bool         // jobs whose end a user awaits
	deleted  map[string]bool         // jobs that a user has deleted
	counts   map[string]int          // of what has happened, by name
	waits    map[int32]time.Duration // the longest wait for a turn, by priority
	tidied   time.Time               // when a user last deleted jobs
	numbered int                     // counts the jobs that users have begun
}

// user has joined with a token, and has a client while the cluster runs.
type user struct {
	*client.Client
	name     string
	identity *join.Identity
}

// TestYear runs a cluster for a year. In each burst it works through a part of the jobs, while one machine crashes;
// in between it is switched off, because heartbeats would cost CPU time.
func TestYear(t *testing.T) {
	tier.From(t, tier.CI)
	calm, dir := run(t, &schedule{workers: 1}), folder(t)
	writeData(t, dir)
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, dir, calm)
		defer l.switchOffAll()
		var long []string
		var usages []usage
		for i := 0; i < bursts() && !t.Failed(); i++ {
			l.work(i, long)
			if usages = append(usages, l.measure()); i%3 == 0 && i+1 < bursts() {
				long = l.beginLongJobs()
				// One worker leaves, so one of the two jobs saves its state. The coordinators must not see the others go:
				// a job that has waited for months is overdue, and the next burst needs one that can be suspended.
				for _, id := range []string{"w4", "c1", "c2", "c3"} {
					l.terminate(fault{who: id})
				}
			} else {
				long = nil
			}
			l.switchOffAll()
			time.Sleep(year / time.Duration(bursts()))
			l.switchOnAll()
		}
		if !t.Failed() {
			l.checkEvents()
			for _, u := range usages {
				l.checkBounds(usages[0], u)
			}
			l.checkModels()
			l.restoreBackup()
			l.checkModels()
		}
	})
}

// newLab starts three coordinators, whose stores are too small for the year. Workers and users join with tokens.
func newLab(t *testing.T, dir, calm string) *lab {
	log, authority := zap.NewNop(), filepath.Join(dir, "authority")
	if *verbose {
		log = zaptest.NewLogger(t)
	}
	l := &lab{calm: calm, models: map[string]string{}, followed: map[string]bool{}, deleted: map[string]bool{}, counts: map[string]int{}, waits: map[int32]time.Duration{}}
	l.dueRuns = map[string]map[string]bool{}
	if err := secure.GenerateCA(authority, time.Now()); err != nil {
		t.Fatal(err)
	}
	l.cluster = newCluster(t, log, dir, site{coordinators: 3, authority: authority, slice: yearSlice, store: int64(*yearJobs) * shortModelBytes * 3 / 4})
	l.must(l.client.Close()) // it has no certificate
	identity, err := join.Issue(filepath.Join(dir, "admin"), authority, secure.Subject{Name: "admin", Role: secure.Admin}, l.addresses(), time.Now())
	l.must(err)
	l.admin = &user{name: "admin", identity: identity}
	l.connect(l.admin)
	for _, name := range []string{"ana", "ben", "cleo", "dan"} {
		u := &user{name: name, identity: l.admit(&pb.CreateTokenRequest{Role: "submit", User: name}, name, filepath.Join(dir, name))}
		l.connect(u)
		l.users = append(l.users, u)
	}
	l.equip = func(m *machine) {
		if m.budget = workerBudget; m.id == fmt.Sprint("w", yearWorkers) {
			m.budget, m.size = 0, 2*workerBudget
		}
		l.admit(&pb.CreateTokenRequest{Role: "worker"}, m.id, m.identityDir())
	}
	l.addWorkers(yearWorkers)
	return l
}

func (l *lab) must(err error) {
	l.t.Helper()
	if err != nil {
		l.t.Fatal(err)
	}
}

func (m *machine) identityDir() string { return join.NodeDir(filepath.Join(m.disk, "data")) }

func (l *lab) addresses() []string { return slices.Sorted(maps.Values(l.peers)) }

// desk returns the way from the machine of the users to the cluster.
func (l *lab) desk() secure.Config { return secure.Config{Dialer: l.net.Port("10.0.3.1")} }

// admit creates a token, and joins with it.
func (l *lab) admit(r *pb.CreateTokenRequest, name, dir string) *join.Identity {
	token := join.NewToken(r.User == "")
	r.Id, r.SecretSha256, r.ValidSeconds = token.ID, token.Hash(), 3600
	created, err := l.admin.CreateToken(l.t.Context(), r)
	l.must(err)
	token.Authority = created.Authority
	identity, err := join.Join(l.t.Context(), join.Request{Dir: dir, Coordinators: l.addresses(), Token: token, Name: name, Way: l.desk()})
	l.must(err)
	return identity
}

func (l *lab) connect(u *user) {
	var err error
	u.Client, err = client.New(client.Config{Coordinators: l.addresses(), Security: u.identity.Security(l.desk()), Patience: time.Minute})
	l.must(err)
}

func (l *lab) everybody() []*user { return append([]*user{l.admin}, l.users...) }

// switchOffAll stops every process, the workers first.
func (l *lab) switchOffAll() {
	for _, u := range l.everybody() {
		_ = u.Close() // after a failure it may be closed already
	}
	for _, id := range slices.Backward(slices.Sorted(maps.Keys(l.machines))) {
		l.terminate(fault{who: id})
	}
	for _, p := range l.dead {
		err := <-p.done
		dismissed := p.removed && strings.Contains(fmt.Sprint(err), "was removed from its group")
		if err != nil && !dismissed && !p.killed.Load() && !errors.Is(err, context.Canceled) {
			l.t.Errorf("a process stopped with %v", err)
		}
	}
	l.dead = nil
	time.Sleep(time.Minute) // for goroutines that only have to notice it
}

// switchOnAll starts every process. Workers and users renew their certificates, as their commands do at the start.
func (l *lab) switchOnAll() {
	l.restartAll()
	l.renewAll()
}

// renewAll renews all certificates, and connects the users.
func (l *lab) renewAll() {
	for _, u := range l.everybody() {
		l.renew(u.identity)
		l.connect(u)
	}
	for _, m := range l.machines {
		if m.worker {
			identity, err := join.Load(m.identityDir())
			l.must(err)
			l.renew(identity)
		}
	}
}

func (l *lab) renew(identity *join.Identity) {
	l.insist("renew the certificate of "+identity.Record().Name, func(ctx context.Context) error {
		renewed, err := identity.Renew(ctx, l.desk())
		if renewed {
			l.count("renewals", 1)
		}
		return err
	})
}

// crash kills one machine, another in each burst, and starts it again.
func (l *lab) crash(burst int) {
	f := fault{who: []string{"c1", "w1", "c2", "w2", "c3", "w4"}[burst%6]}
	m := l.machines[f.who]
	left, p := m.disk, m.now
	l.kill(f)
	time.Sleep(time.Second)
	l.restart(f)
	p.done <- <-p.done
	l.must(os.RemoveAll(left))
}

// restoreBackup replaces the coordinators' Raft logs and snapshots by a backup. Their blob stores stay.
func (l *lab) restoreBackup() {
	backup, _, err := l.admin.Backup(l.t.Context())
	l.must(err)
	l.switchOffAll()
	for id := range l.peers {
		data := filepath.Join(l.machines[id].disk, "data")
		entries, err := os.ReadDir(data)
		l.must(err)
		for _, e := range entries {
			if e.Name() != "sent" {
				l.must(os.RemoveAll(filepath.Join(data, e.Name())))
			}
		}
	}
	l.restartAll()
	l.connect(l.admin)
	if _, err := l.users[0].identity.Renew(l.t.Context(), l.desk()); !errors.Is(err, join.ErrOtherCluster) {
		l.t.Errorf("before the restore, a user gets %v", err)
	}
	_, err = l.admin.Restore(l.t.Context(), backup)
	l.must(errors.Join(err, l.admin.Close()))
	l.renewAll()
	time.Sleep(5 * time.Second) // in which files that no job names would be deleted
}
