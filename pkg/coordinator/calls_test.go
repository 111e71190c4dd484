package coordinator

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/lockstep-ml/lockstep/internal/base/buildinfo"
	"github.com/lockstep-ml/lockstep/internal/intake"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/pkg/client"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/calls"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

func leased(r *pb.SubmitRequest) { r.WantsLease, r.ResumeCancelled = true, true }

func TestOnlyAUserCancels(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newGroup(t, 1).program(client.Config{})
		for want, failure := range map[string]error{"cancelled by the user": nil, "stopped by its client: no such image": errors.New("no such image")} {
			j, err := p.Abandon(t.Context(), p.submit(leased).JobId, failure)
			if err != nil || j.Id != "a-1" || j.Reason != want {
				t.Errorf("got %v, %v; want %s", j, err, want)
			}
		}
	})
}

func TestRetryKeepsItsLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 3)
		p := g.program(client.Config{})
		same := func(r *pb.SubmitRequest) { r.RequestId = "second" }
		first, second := p.submit(leased), p.submit(leased, same)
		g.crash(g.leader())

		if retry := p.submit(leased, same); second.Lease <= first.Lease || retry.Lease != second.Lease || !retry.Attached {
			t.Errorf("%v, then %v, then %v", first, second, retry)
		}
	})
}

func TestCallsWorkWithoutLeasesDuringAnUpgrade(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 3, func(c *Config) {
			if c.ID == "c3" {
				c.newestLog = 5
			}
		})
		p := g.program(client.Config{})
		first, second := p.submit(leased), p.submit(leased)
		if second.JobId != first.JobId || !second.Attached || second.Lease != 0 {
			t.Errorf("%v, then %v", first, second)
		}

		g.stop("c3")
		g.adapt = nil
		g.start("c3", nil)
		g.eventually("upgrade", func() bool { return g.nodes["c3"].c.fsm.LogVersion() == buildinfo.LogVersion })
		if _, err := p.Abandon(t.Context(), first.JobId, nil); err != nil {
			t.Errorf("after the upgrade: %v", err)
		}
	})
}

func TestClientThatNeverPollsHoldsItsLeaseOnlyWhileAwake(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 1)
		noCallback := func(r *pb.SubmitRequest) { r.Supervised = false }
		awake, asleep := g.program(client.Config{}), g.program(client.Config{})
		awake.watch(awake.submit(leased, noCallback).JobId)
		time.Sleep(2 * calls.TTL)

		beside := asleep.submit(leased, noCallback)
		if beside.Attached {
			t.Fatalf("beside a client that is awake: %v", beside)
		}
		go func() {
			_ = asleep.Watch(t.Context(), beside.JobId, func(*pb.WatchResponse) error { // until the test ends
				<-t.Context().Done()
				return t.Context().Err()
			})
		}()
		time.Sleep(calls.TTL)

		if answer := g.program(client.Config{}).submit(leased, noCallback); answer.JobId != beside.JobId {
			t.Errorf("beside a client that stands still: %v", answer)
		}
	})
}

func TestOptimizerStateIsPrivate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, dir := newTLSGroup(t, map[string]secure.Role{"sue": secure.Submit, "sam": secure.Submit, "ada": secure.Admin})
		id := g.program(client.Config{Security: secure.Files(dir, "sue")}).submit(leased).JobId

		const notYet = codes.FailedPrecondition
		for user, want := range map[string]codes.Code{"sue": notYet, "ada": notYet, "sam": codes.PermissionDenied} {
			err := g.program(client.Config{Security: secure.Files(dir, user)}).DownloadOptimizer(t.Context(), id, io.Discard)
			if refusal, ok := errors.AsType[*client.Error](err); !ok || refusal.Code != want {
				t.Errorf("%s: %v, want %s", user, err, want)
			}
		}
	})
}

func TestWorkersThatCannotChangeYetAreNamed(t *testing.T) {
	for version, warns := range map[uint32]bool{5: true, buildinfo.LogVersion: false} {
		synctest.Test(t, func(t *testing.T) {
			g := newGroup(t, 1, func(c *Config) { c.newestLog = version })
			p := g.program(client.Config{})
			p.submit(leased)
			g.nodes["c1"].c.checker.Prepare = func(ctx context.Context, r *pb.SubmitRequest) (*intake.Checked, error) {
				op, err := fakePrepare(ctx, r)
				op.MaxWorkers = 2
				return op, err
			}

			if answer := p.submit(leased); !answer.Attached || strings.Contains(strings.Join(answer.Notes, ""), "1 to 4") != warns {
				t.Errorf("log version %d: %v", version, answer)
			}
		})
	}
}
