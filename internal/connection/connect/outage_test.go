package connect

import (
	"context"
	"errors"
	"io"
	"testing"
	"time"

	"github.com/lockstep-ml/lockstep/internal/connection/launchenv"
	"github.com/lockstep-ml/lockstep/pkg/client"
)

func TestOnlyTheUsersTimeoutWaitsAtTheStart(t *testing.T) {
	t.Setenv("LOCKSTEP_HOME", t.TempDir())
	for _, c := range []struct {
		launch  string
		timeout time.Duration
		waits   bool
	}{
		{"", 0, false},
		{"", -time.Second, true}, // Python passes this for an infinite timeout.
		{"", launchenv.ReconnectTimeout, true},
		{t.TempDir(), launchenv.ReconnectTimeout, false},
		{t.TempDir(), time.Hour, true},
	} {
		t.Setenv("LOCKSTEP_RUN", c.launch)
		s := &Session{Coordinators: []string{"127.0.0.1:1"}, Patience: time.Millisecond, ReconnectTimeout: c.timeout, Log: io.Discard}
		s.Security.Dialer = refusing(0)
		limit := time.Minute
		if c.waits {
			limit = 200 * time.Millisecond
		}

		ctx, cancel := context.WithTimeout(t.Context(), limit)
		err := s.Follow(ctx, func(context.Context, *client.Client) error { return nil })
		deadline, _ := ctx.Deadline()
		if waited := !time.Now().Before(deadline); waited != c.waits || !waited && !errors.Is(err, client.ErrUnreachable) {
			t.Errorf("%+v: waited is %t: %v", c, waited, err)
		}
		cancel()
	}
}
