package coordinator

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/intake"
	"github.com/lockstep-ml/lockstep/pkg/client"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// smallStore is the size of the blob store of c1 in these tests, and largeStore is that of c2 and c3.
const smallStore, largeStore = 100_000, 4_000_000

// newUnevenGroup starts three coordinators, of which c1 has a store of only smallBytes, and makes the given one the
// leader. Its jobs have models of the given size, and only fetch their uploads instead of reading them.
func newUnevenGroup(t *testing.T, leader string, smallBytes, modelBytes int64) *group {
	g := newGroup(t, 3, func(c *Config) {
		c.SentData = largeStore
		if c.ID == "c1" {
			c.SentData = smallBytes
		}
	})
	for _, n := range g.nodes {
		n.c.checker.Prepare = func(ctx context.Context, r *pb.SubmitRequest) (*intake.Checked, error) {
			if err := n.c.files.FetchOwn(ctx, r.DataRoot); err != nil {
				return nil, err
			}
			checked, err := fakePrepare(ctx, r)
			checked.DataRoot, checked.ModelBytes = r.DataRoot, modelBytes
			return checked, err
		}
	}
	if first := g.leader(); first != leader {
		g.nodes[first].c.handOverForSpace(leader)
	}
	g.eventually("leader "+leader, func() bool { return g.leader() == leader })
	return g
}

// submitFile uploads a file of the given size and submits a job on it, through a client that knows only one coordinator.
func (g *group) submitFile(at string, size int) error {
	c, err := client.New(client.Config{Coordinators: []string{g.peers[at]}, Security: g.through(g.machine)})
	if err != nil {
		g.t.Fatal(err)
	}
	defer c.Close()
	file := filepath.Join(g.t.TempDir(), "data.txt")
	if err := os.WriteFile(file, []byte(strings.Repeat("x", size)), 0o600); err != nil {
		g.t.Fatal(err)
	}

	root, err := c.SendData(g.ctx(), filepath.Dir(file), []string{file}, nil)
	if err != nil {
		return err
	}
	_, err = c.Submit(g.ctx(), &pb.SubmitRequest{JobYaml: []byte("a"), DataRoot: root})
	return err
}

func TestJobFitsIfAQuorumHasSpace(t *testing.T) {
	// The client asks for space in advance only for an upload of at least 1 MiB.
	const unannounced, announced = 200_000, 1_100_000
	for name, c := range map[string]struct {
		leader, receiver string
		upload           int
		model            int64
	}{
		"the small one leads and receives":                {"c1", "c1", announced, 0},
		"the small one leads and receives a small upload": {"c1", "c1", unannounced, 0},
		"the small one leads":                             {"c1", "c2", announced, 0},
		"the small one leads and must fetch the upload":   {"c1", "c2", unannounced, 0},
		"the small one leads and the model is too large":  {"c1", "c2", 10, 2 * smallStore},
		"the small one receives":                          {"c2", "c1", announced, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g := newUnevenGroup(t, c.leader, smallStore, c.model)
				if err := g.submitFile(c.receiver, c.upload); err != nil {
					t.Fatal(err)
				}
				if jobs := g.nodes[g.leader()].c.fsm.Recent(); len(jobs) != 1 {
					t.Errorf("the cluster has %d jobs, want 1", len(jobs))
				}
			})
		})
	}
}

// The leader has reserved space for the upload, but has none for the model. The quorum needs space for each of them once.
func TestJobsOwnUploadIsNotCountedTwice(t *testing.T) {
	const upload = 1_100_000
	synctest.Test(t, func(t *testing.T) {
		g := newUnevenGroup(t, "c1", upload*3/2, largeStore-upload*3/2)
		if err := g.submitFile("c2", upload); err != nil {
			t.Error(err)
		}
	})
}

func TestSmallLeaderStaysIfAnotherWouldNotHelp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newUnevenGroup(t, "c1", smallStore, 0)
		term := g.nodes["c1"].c.leading.Load()

		if err := g.submitFile("c2", 10); err != nil {
			t.Errorf("a job that fits everywhere: %v", err)
		}
		err := g.submitFile("c2", largeStore+1)
		if refusal, ok := errors.AsType[*client.Error](err); !ok || refusal.Code != codes.ResourceExhausted {
			t.Errorf("a job that fits nowhere: %v", err)
		}
		if g.nodes["c1"].c.leading.Load() != term {
			t.Error("c1 has given up the leadership")
		}
	})
}

// The followers of a full cluster do not know yet of an upload that the leader has just admitted, so they seem to have space.
func TestEqualCoordinatorsDoNotPromiseSpaceTwice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 3, func(c *Config) { c.SentData = largeStore })
		leader := g.nodes[g.leader()].c
		term := leader.leading.Load()
		c, err := client.New(client.Config{Coordinators: []string{g.peers[g.leader()]}, Security: g.through(g.machine)})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		upload := func(letter string) error {
			file := filepath.Join(t.TempDir(), "data.txt")
			if err := os.WriteFile(file, []byte(strings.Repeat(letter, largeStore*2/3)), 0o600); err != nil {
				t.Fatal(err)
			}
			_, err := c.SendData(g.ctx(), filepath.Dir(file), []string{file}, nil)
			return err
		}

		if err := upload("a"); err != nil {
			t.Fatal(err)
		}
		err = upload("b")
		if refusal, ok := errors.AsType[*client.Error](err); !ok || refusal.Code != codes.ResourceExhausted {
			t.Errorf("the second upload gets %v, want a refusal for lack of space", err)
		}
		if leader.leading.Load() != term {
			t.Error("the leader has changed")
		}
	})
}

// A follower waits a second before it reports that it has no space. Other uploads must not queue up behind that wait.
func TestRefusalsDoNotWaitForEachOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 3, func(c *Config) { c.SentData = largeStore })
		leader := g.leader()

		began := time.Now()
		var users sync.WaitGroup
		for i := range 4 {
			users.Go(func() {
				err := g.submitFile(leader, largeStore+1+i)
				if refusal, ok := errors.AsType[*client.Error](err); !ok || refusal.Code != codes.ResourceExhausted {
					t.Errorf("an upload that fits nowhere: %v", err)
				}
			})
		}
		users.Wait()
		if took := time.Since(began); took >= 2*time.Second {
			t.Errorf("four refusals took %s of simulated time, want less than two of them in turn", took)
		}
	})
}

// Two jobs are too large for the small leader. The first makes it hand over, which must not cost the second its place.
func TestJobsThatArriveDuringAHandoverFit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newUnevenGroup(t, "c1", smallStore, 2*smallStore)
		old := g.nodes["c1"].c
		if err := g.submitFile("c2", 10); err != nil {
			t.Fatal(err)
		}
		if err := old.files.EnsureRoom(&cluster.Submit{ModelBytes: 2 * smallStore}); status.Code(err) != codes.Unavailable {
			t.Errorf("the former leader answers %v, want an error that makes the client ask the new leader", err)
		}

		if err := g.submitFile("c2", 2*smallStore); err != nil {
			t.Fatal(err)
		}
		jobs := g.nodes[g.leader()].c.fsm.Recent()
		if err := old.files.FetchToPrepare(g.ctx(), jobs[len(jobs)-1].DataRoot, 0); status.Code(err) != codes.Unavailable {
			t.Errorf("for files that it cannot hold, the former leader answers %v, want the same error", err)
		}
	})
}
