package coordinator

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/pkg/client"
)

// submitDuringOutage stops the only coordinator for a minute, at the given time after the start of a plain submission.
// The client reads its files for three seconds, uploads them, and submits the job after three more seconds. The
// preparation then takes ten seconds.
func submitDuringOutage(t *testing.T, conf client.Config, at time.Duration) (_ *group, id string, err error) {
	g := newGroup(t, 1)
	g.prepareSlowly()
	p := g.program(conf)
	p.lists("") // The client has reached the cluster before.

	r, upload := p.flatsRequest()
	r.AttachKey, r.WantsLease = "", false
	ended := make(chan error, 1)
	go func() {
		_, err := p.Announce(t.Context(), r, func(ctx context.Context) error {
			if err := errors.Join(ctxtime.Sleep(ctx, 3*time.Second), upload(ctx), ctxtime.Sleep(ctx, 3*time.Second)); err != nil {
				return err
			}
			answer, err := p.Submit(ctx, r)
			id = answer.GetJobId()
			return err
		})
		ended <- err
	}()

	time.Sleep(at)
	g.stop("c1")
	time.Sleep(time.Minute)
	g.readsJobs = true
	g.start("c1", nil)

	err = <-ended
	time.Sleep(time.Minute)
	return g, id, err
}

func TestSubmissionOutlastsAnOutage(t *testing.T) {
	for phase, at := range map[string]time.Duration{"reading": 2500 * time.Millisecond, "uploaded": 4500 * time.Millisecond, "preparing": 10 * time.Second} {
		t.Run(phase, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g, id, err := submitDuringOutage(t, client.Config{}, at)
				if err != nil {
					t.Fatal(err)
				}
				g.program(client.Config{}).lists(id)
			})
		})
	}
}

func TestSubmissionThatGivesUpNamesItsJob(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, _, err := submitDuringOutage(t, client.Config{ReconnectTimeout: 20 * time.Second}, 10*time.Second)
		if !errors.Is(err, client.ErrUnreachable) || !strings.Contains(err.Error(), "flats-1") {
			t.Errorf("got %v", err)
		}
		g.program(client.Config{}).lists("flats-1")
	})
}
