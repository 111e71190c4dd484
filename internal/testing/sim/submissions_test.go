package sim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"
	"google.golang.org/grpc/codes"

	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/testing/simnet"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/internal/transport/join"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/pkg/client"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// The store has room for two uploads, but not for three.
const (
	uploadBytes = 1 << 20
	storeBytes  = 5 * uploadBytes / 2
)

// submission is one call of a user, from a machine of its own.
type submission struct {
	name, owner, host string
	delay             time.Duration
	priority          int
	attaches          bool
	released          bool // its client neither announces nor detaches, as in release 0.9, and is not disturbed
	// In the phase, if any, its machine is switched off, or else the operator cancels it.
	phase    string
	vanishes bool

	began, ended time.Time
	sending      atomic.Bool
	listed       bool
	disturbed    bool
	err          error
}

// office is a cluster whose users may have one job each.
type office struct {
	*scenario
	identities map[string]*join.Identity
	outage     time.Time // when the leader is killed
}

func TestDrawnSubmissions(t *testing.T) {
	tier.From(t, tier.CI)
	calm := run(t, &schedule{workers: 1})
	for seed := *part; seed <= cmp.Or(*clientSeeds, tier.Pick[uint64](2, 40)); seed += *parts {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			dir := folder(t)
			writeData(t, dir)
			synctest.Test(t, func(t *testing.T) {
				o := newOffice(t, dir, calm)
				o.draw(rand.New(rand.NewPCG(seed, 0)))
				o.check(o.client.Close())
				o.stop()
			})
		})
	}
}

func newOffice(t *testing.T, dir, calm string) *office {
	authority := filepath.Join(dir, "authority")
	if err := secure.GenerateCA(authority, time.Now()); err != nil {
		t.Fatal(err)
	}
	c := newCluster(t, zap.NewNop(), dir, site{coordinators: 3, authority: authority, store: storeBytes, rate: uploadBytes})
	o := &office{scenario: &scenario{c, calm}, identities: map[string]*join.Identity{}}
	issue := func(dir, name string, role secure.Role) (err error) {
		o.identities[name], err = join.Issue(dir, authority, secure.Subject{Name: name, Role: role}, slices.Collect(maps.Values(c.peers)), time.Now())
		return err
	}

	for name, role := range map[string]secure.Role{"admin": secure.Admin, "ana": secure.Submit, "ben": secure.Submit, "cleo": secure.Submit, "dan": secure.Submit} {
		o.check(issue(filepath.Join(dir, name), name, role))
	}
	o.equip = func(m *machine) { o.check(issue(m.identityDir(), m.id, secure.Worker)) }
	o.addWorkers(2)

	o.check(o.client.Close()) // it has no certificate
	o.client = o.connect("admin", o.net.Port("10.0.3.1"))
	_, err := o.client.Limit(t.Context(), &pb.LimitRequest{Jobs: new(int32(1))})
	o.check(err)
	time.Sleep(10 * time.Second) // for the log version
	return o
}

func (o *office) connect(user string, port *simnet.Port) *client.Client {
	c, err := client.New(client.Config{Coordinators: slices.Sorted(maps.Values(o.peers)), Security: o.identities[user].Security(secure.Config{Dialer: port}), Patience: 30 * time.Second})
	if err != nil {
		panic(err)
	}
	return c
}

func (o *office) draw(random *rand.Rand) {
	upTo := func(limit time.Duration) time.Duration { return time.Duration(random.Int64N(int64(limit))) }
	o.outage = time.Now().Add(upTo(time.Minute))

	var all []*submission
	var running sync.WaitGroup
	for i, owner := range []string{"ana", "ben", "cleo", "dan", "ana", "ben"} {
		u := &submission{name: fmt.Sprint("job", i), owner: owner, host: fmt.Sprint("10.0.4.", i+1), delay: upTo(time.Minute), attaches: i == 2 || i == 3,
			phase: []string{"", "uploading", "preparing", "preparing"}[random.IntN(4)], vanishes: random.IntN(4) > 0}
		u.priority, u.released = random.IntN(2), u.phase == "" && random.IntN(2) == 0
		all = append(all, u)
		running.Go(func() { o.play(u) })
	}

	time.Sleep(time.Until(o.outage))
	nodes, err := o.client.Nodes(o.t.Context())
	o.check(err)
	for _, c := range nodes.GetCoordinators() {
		if c.Leader {
			o.kill(fault{who: c.Id})
		}
	}
	time.Sleep(5 * time.Second)
	o.restartAll()
	running.Wait()
	time.Sleep(blobstore.UploadGrace + time.Minute)

	pending, jobs := o.listing()
	if _, err = o.client.SendData(o.t.Context(), o.dir, []string{o.padding("all", 2*uploadBytes)}, nil); err != nil {
		o.t.Errorf("room is still reserved: %v", err)
	}
	for _, u := range all {
		o.judge(u, pending, jobs)
	}
}

// listing returns all that the operator sees, and checks the quotas. It leaves out what is pending only before or after the jobs are listed.
func (o *office) listing() ([]*pb.PendingJob, []*pb.Job) {
	before, first := o.client.PendingJobs(o.t.Context())
	jobs, second := o.client.Jobs(o.t.Context())
	pending, third := o.client.PendingJobs(o.t.Context())
	o.check(errors.Join(first, second, third))
	pending = slices.DeleteFunc(pending, func(j *pb.PendingJob) bool {
		return !slices.ContainsFunc(before, func(earlier *pb.PendingJob) bool { return earlier.Id == j.Id })
	})

	count := map[string]int{}
	for _, j := range pending {
		if j.Error == "" {
			count[j.Owner]++
		}
	}
	for _, j := range jobs {
		if j.EndedAt == nil {
			count[j.Owner]++
		}
	}
	for owner, n := range count {
		if n > 1 {
			o.t.Errorf("%s has %d jobs: %v", owner, n, pending)
		}
	}
	return pending, jobs
}

// padding writes a file that no job reads.
func (o *office) padding(name string, size int) string {
	file := filepath.Join(o.dir, name+".bin")
	o.check(os.WriteFile(file, append([]byte(name), make([]byte, size)...), 0o600))
	return file
}

// call uploads and submits as the commands do.
func (o *office) call(u *submission, port *simnet.Port) (answer *pb.SubmitResponse, err error) {
	c := o.connect(u.owner, port)
	defer c.Close()
	r := &pb.SubmitRequest{JobYaml: []byte(jobFile), FileName: "job.yaml", Overrides: []string{"name=" + u.name, fmt.Sprint("priority=", u.priority)}, Detach: !u.released}
	if u.attaches {
		r.AttachKey, r.WantsLease = "key", true
	}

	files := []string{filepath.Join(o.dir, "train.csv"), o.padding(u.name, uploadBytes)}
	show := func(doing string, done, _ int64) { u.sending.Store(doing == "sending" && done > uploadBytes/4) }
	submit := func(ctx context.Context) (err error) {
		for range 3 { // the files may be lost with the leader
			if r.DataRoot, err = c.SendData(ctx, o.dir, files, show); err == nil {
				answer, err = c.Submit(ctx, r)
			}
			if refusal, ok := errors.AsType[*client.Error](err); !ok || !refusal.DataMissing {
				break
			}
		}
		return err
	}

	if u.released {
		err = submit(o.t.Context())
	} else {
		_, err = c.Announce(o.t.Context(), r, submit)
	}
	return answer, err
}

// play makes a call, watches its listing, and disturbs it in its phase.
func (o *office) play(u *submission) {
	time.Sleep(u.delay)
	o.net.Rate(u.host, uploadBytes/8)
	port, returned := o.net.Port(u.host), make(chan struct{})
	u.began = time.Now()
	go func() {
		defer close(returned)
		_, u.err = o.call(u, port)
		u.ended = time.Now()
	}()

	for {
		select {
		case <-returned:
			return
		case <-time.After(200 * time.Millisecond):
		}
		if u.disturbed {
			continue
		}

		asked := time.Now()
		pending, _ := o.listing()
		i := slices.IndexFunc(pending, func(j *pb.PendingJob) bool { return j.Name == u.name && j.Owner == u.owner })
		u.listed = u.listed || i >= 0
		if !u.listed && !u.released && asked.Sub(u.began) > 2*time.Second && !o.overlapsOutage(u.began, time.Now()) {
			o.t.Errorf("%s is not listed after %s", u.name, asked.Sub(u.began))
		}
		if i < 0 || pending[i].Phase != u.phase {
			continue
		}

		if u.vanishes {
			port.Close()
		} else {
			_, err := o.client.Cancel(o.t.Context(), pending[i].Id)
			// A client withdraws its submission if the upload is refused, which can happen after the listing above.
			if refusal, ok := errors.AsType[*client.Error](err); ok && refusal.Code == codes.NotFound {
				continue
			}
			o.check(err)
		}
		u.disturbed = true
	}
}

func (o *office) overlapsOutage(from, to time.Time) bool {
	return to.After(o.outage) && from.Before(o.outage.Add(20*time.Second))
}

// judge checks what has become of a submission, while the store is full of other files.
func (o *office) judge(u *submission, pending []*pb.PendingJob, jobs []*pb.Job) {
	pending = slices.DeleteFunc(slices.Clone(pending), func(j *pb.PendingJob) bool { return j.Name != u.name })
	jobs = slices.DeleteFunc(slices.Clone(jobs), func(j *pb.Job) bool { return j.Name != u.name })
	refusal, _ := errors.AsType[*client.Error](u.err)
	o.t.Logf("%s of %s: disturbed %v while %q, vanishes %v; %d jobs; %.80v", u.name, u.owner, u.disturbed, u.phase, u.vanishes, len(jobs), u.err)

	var ok bool
	switch {
	case u.disturbed && !u.vanishes:
		ok = len(jobs) == 0 && len(pending) == 1 && pending[0].Phase == "cancelled" || len(pending) == 0 && len(jobs) == 1 && jobs[0].State == pb.JobState_JOB_STATE_CANCELLED
	case u.err == nil || u.disturbed && u.phase == "preparing":
		ok = len(jobs) == 1 && len(pending) == 0
	case u.disturbed: // its last bytes may have been on their way
		ok = len(jobs) <= 1 && len(pending) == 0
	default:
		wasAdmitted := u.listed && u.sending.Load()
		ok = refusal != nil && refusal.Code == codes.ResourceExhausted && !wasAdmitted && len(jobs)+len(pending) == 0
	}
	if !ok {
		o.t.Errorf("%s has got %v, and left %v and %d jobs", u.name, u.err, pending, len(jobs))
	}

	sent := o.net.Sent(u.host)
	if sent > uploadBytes*5/4 && !o.overlapsOutage(u.began, u.ended) {
		o.t.Errorf("%s has sent %d bytes", u.name, sent)
	}
	if len(jobs) != 1 || u.disturbed && !u.vanishes {
		return
	}

	o.delivers(jobs[0].Id)
	if u.attaches {
		u.released = false // a released client that is told to upload does so before it asks
		answer, err := o.call(u, o.net.Port(u.host))
		if again := o.net.Sent(u.host) - sent; err != nil || answer.JobId != jobs[0].Id || !answer.Finished || again > uploadBytes/16 {
			o.t.Errorf("the repeated call of %s sends %d bytes, and gets %v, %v", u.name, again, answer, err)
		}
	}
}
