package coordinator

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/pkg/client"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/calls"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// program is a client of a group.
type program struct {
	*client.Client
	t *testing.T
}

func (g *group) program(conf client.Config) program {
	g.t.Helper()
	for _, address := range g.peers {
		conf.Coordinators = append(conf.Coordinators, address)
	}
	conf.Security = g.through(conf.Security)

	c, err := client.New(conf)
	if err != nil {
		g.t.Fatal(err)
	}
	g.t.Cleanup(func() { c.Close() })
	return program{c, g.t}
}

// submit makes the same call each time, apart from some changes.
func (p program) submit(changes ...func(*pb.SubmitRequest)) *pb.SubmitResponse {
	p.t.Helper()
	r := &pb.SubmitRequest{JobYaml: []byte("a"), AttachKey: "key", Supervised: true}
	for _, change := range changes {
		change(r)
	}

	answer, err := p.Submit(p.t.Context(), r)
	if err != nil {
		p.t.Fatal(err)
	}
	return answer
}

func (p program) watch(id string) <-chan error {
	ended := make(chan error, 1)
	go func() { ended <- p.Watch(p.t.Context(), id, func(*pb.WatchResponse) error { return nil }) }()
	return ended
}

func (p program) cancel(id string) {
	p.t.Helper()
	if _, err := p.Cancel(p.t.Context(), id); err != nil {
		p.t.Fatal(err)
	}
}

func TestAttachOnlyToTheSameCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, dir := newTLSGroup(t, map[string]secure.Role{"sue": secure.Submit, "ada": secure.Admin})
		sue := g.program(client.Config{Security: secure.Files(dir, "sue")})
		ada := g.program(client.Config{Security: secure.Files(dir, "ada")})
		id := sue.submit().JobId

		for name, answer := range map[string]*pb.SubmitResponse{
			"another user": ada.submit(),
			"another key":  sue.submit(func(r *pb.SubmitRequest) { r.AttachKey = "other" }),
			"no key":       sue.submit(func(r *pb.SubmitRequest) { r.AttachKey = "" }),
			"no key again": sue.submit(func(r *pb.SubmitRequest) { r.AttachKey = "" }),
			"another job":  sue.submit(func(r *pb.SubmitRequest) { r.JobYaml = []byte("b") }),
			"no callback":  sue.submit(func(r *pb.SubmitRequest) { r.Supervised = false }),
		} {
			if answer.Attached || answer.JobId == id {
				t.Errorf("%s: %v", name, answer)
			}
		}

		ada.watch(id) // an onlooker is not its client
		if _, err := g.nodes[g.leader()].c.propose(&cluster.Restrict{User: "sue", Limit: cluster.Limit{Jobs: new(1)}}); err != nil {
			t.Fatal(err)
		}
		if answer := sue.submit(); !answer.Attached || answer.JobId != id {
			t.Errorf("the same call, at the user's limit: %v", answer)
		}
	})
}

func TestAttachOnlyAfterTheClientIsGone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 3)
		first, second := g.program(client.Config{}), g.program(client.Config{})
		id := first.submit().JobId
		first.watch(id)
		time.Sleep(2 * calls.Grace)
		g.stop(g.leader())

		beside := second.submit()
		if beside.Attached || beside.JobId == id {
			t.Fatalf("a call beside the first: %v", beside)
		}
		second.watch(beside.JobId)

		first.Close()
		time.Sleep(time.Second)
		if answer := g.program(client.Config{}).submit(); !answer.Attached || answer.JobId != id {
			t.Errorf("a call after the first: %v", answer)
		}
	})
}

func TestAttachToAnEarlierJobWarns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 1)
		first, second := g.program(client.Config{}), g.program(client.Config{})
		leased := func(r *pb.SubmitRequest) { r.WantsLease = true }
		id := first.submit(leased).JobId
		first.watch(id)
		later := second.submit(leased).JobId
		second.cancel(later)
		first.Close()

		time.Sleep(2 * calls.Grace)
		answer := second.submit(leased)
		if answer.JobId != id || !strings.Contains(strings.Join(answer.Notes, "\n"), later+", which is newer than "+id) {
			t.Errorf("got %v", answer)
		}
	})
}

func TestAttachDespiteTheStreamOfASilentClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newGroup(t, 1).program(client.Config{})
		noCallback := func(r *pb.SubmitRequest) { r.Supervised = false }
		id := p.submit().JobId
		p.watch(id)
		p.watch(p.submit(noCallback).JobId)
		time.Sleep(calls.TTL + calls.Grace)

		if answer := p.submit(noCallback); answer.Attached {
			t.Errorf("a client without a callback need not poll: %v", answer)
		}
		if answer := p.submit(); answer.JobId != id {
			t.Fatalf("beside a client that does not poll: %v", answer)
		}

		go func() { _ = p.Supervise(t.Context(), id, "", nil) }() // no epoch ends before the test
		time.Sleep(calls.TTL + calls.Grace)
		if answer := p.submit(); answer.Attached {
			t.Errorf("beside a client that polls: %v", answer)
		}
	})
}

func TestAttachResumesWithTheCallback(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 1)
		p := g.program(client.Config{})
		p.cancel(p.submit().JobId)
		id := p.submit().JobId
		if id != "a-2" {
			t.Fatalf("%s was resumed unasked", id)
		}
		p.cancel(id)

		for range 2 { // the second is a retry
			answer := p.submit(func(r *pb.SubmitRequest) { r.ResumeCancelled, r.RequestId = true, "again" })
			j, err := g.nodes[g.leader()].c.fsm.Job(answer.JobId)
			if err != nil || j.ID != id || j.Phase.Ended() || !j.Supervised {
				t.Fatalf("got %+v, %v", j, err)
			}
		}
	})
}

func TestClientsWaitForTheCluster(t *testing.T) {
	for _, size := range []int{1, 2} {
		synctest.Test(t, func(t *testing.T) {
			g := newGroup(t, size)
			g.leader()
			outages := make(chan error, 100)
			patient := g.program(client.Config{OnOutage: func(cause error) { outages <- cause }})
			id := patient.submit().JobId
			waits := patient.watch(id)
			limited := g.program(client.Config{ReconnectTimeout: 40 * time.Second}).watch(id)
			impatient := g.program(client.Config{Patience: time.Second}).watch(id)
			time.Sleep(time.Second)

			g.stop("c1")
			stopped := time.Now()
			givesUp := func(who string, ended <-chan error, limit time.Duration) {
				err := <-ended
				if took := time.Since(stopped); !errors.Is(err, client.ErrUnreachable) || !strings.Contains(err.Error(), id) || took < limit || took > limit+15*time.Second {
					t.Errorf("%s, with %d coordinators: after %s: %v", who, size, took, err)
				}
			}
			stranger := g.program(client.Config{}).watch(id)
			givesUp("Patience", impatient, time.Second)
			givesUp("a client that was never answered", stranger, 10*time.Second)
			givesUp("ReconnectTimeout", limited, 40*time.Second)

			g.start("c1", nil)
			patient.cancel(id)
			if err := <-waits; err != nil {
				t.Error(err)
			}
			if len(outages) != 2 || <-outages == nil || <-outages != nil {
				t.Error("expected one report of the outage, and one of its end")
			}
		})
	}
}
