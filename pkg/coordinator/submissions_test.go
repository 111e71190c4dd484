package coordinator

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/internal/intake"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

func TestCheckHasNoTimeLimitWhileItAdvances(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 3, func(c *Config) { c.SubmitTimeout = time.Second })
		g.nodes[g.leader()].c.checker.Prepare = func(ctx context.Context, r *pb.SubmitRequest) (*intake.Checked, error) {
			if r.RequestId == "stalls" {
				return nil, ctxtime.Sleep(ctx, time.Hour)
			}
			for i := range int64(5) {
				progress.Report(ctx, "decoding", i, 5)
				if err := ctxtime.Sleep(ctx, 800*time.Millisecond); err != nil {
					return nil, err
				}
			}
			return fakePrepare(ctx, r)
		}
		conn, ctx := g.dial(g.follower()), g.ctx()
		submit := func(id string) error {
			_, err := pb.NewJobsClient(conn).Submit(ctx, &pb.SubmitRequest{JobYaml: []byte(id), RequestId: id})
			return err
		}
		expect := func(doing string, done, total int64) {
			got, err := pb.NewSubmissionsClient(conn).Progress(ctx, &pb.SubmissionProgressRequest{RequestId: "slow"})
			if err != nil || got.Doing != doing || got.Done != done || got.Total != total {
				t.Errorf("progress %v, %v; want %q, %d of %d", got, err, doing, done, total)
			}
		}
		var watching sync.WaitGroup
		watching.Go(func() { time.Sleep(2 * time.Second); expect("decoding", 2, 5) })
		if err := submit("slow"); err != nil {
			t.Errorf("a check that advances: %v", err)
		}
		watching.Wait()
		expect("", 0, 0)
		if err := submit("stalls"); status.Code(err) != codes.DeadlineExceeded || !strings.Contains(err.Error(), "no progress for 1s") {
			t.Errorf("a check that stalls: %v", err)
		}
	})
}

func TestWarningOfMoreWorkersThanLanes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 1)
		at := g.leader()
		notes := func() string {
			r, err := g.jobs(at).Submit(g.ctx(), &pb.SubmitRequest{JobYaml: []byte("four lanes"), ValidateOnly: true})
			if err != nil {
				t.Fatal(err)
			}
			return strings.Join(r.Notes, "\n")
		}
		for i := range 5 {
			if got := notes(); got != "" {
				t.Errorf("with %d workers: %s", i, got)
			}
			g.connect(&pb.Hello{WorkerId: fmt.Sprint("w", i)})
		}
		if got := notes(); !strings.Contains(got, "only 4 of 5 free workers") || !strings.Contains(got, "`--set lanes=5`") {
			t.Errorf("with 5 workers: %q", got)
		}
		id := g.submit(at, "busy")
		g.eventually("the job has workers", func() bool { return len(g.get(at, id).Members) > 0 })
		if got := notes(); got != "" {
			t.Errorf("with busy workers: %s", got)
		}
	})
}
