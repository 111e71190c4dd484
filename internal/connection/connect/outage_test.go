package connect

import (
	"context"
	"errors"
	"io"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockstep-ml/lockstep/internal/connection/launchenv"
	"github.com/lockstep-ml/lockstep/internal/storage/filelock"
	"github.com/lockstep-ml/lockstep/pkg/client"
)

func TestOnlyTheUsersTimeoutWaitsAtTheStart(t *testing.T) {
	t.Setenv("LOCKSTEP_HOME", t.TempDir())
	for _, c := range []struct {
		timeout time.Duration
		waits   bool
	}{
		{0, false},
		{-time.Second, true}, // Python passes this for an infinite timeout.
		{time.Hour, true},
	} {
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

func TestSessionWaitsForAsLongAsItsLaunchLives(t *testing.T) {
	const lifetime = 3 * time.Minute
	dir, launch := t.TempDir(), launchenv.Cluster{Address: "127.0.0.1:1"}
	t.Setenv("LOCKSTEP_RUN", dir)
	if _, err := launch.Publish(dir); err != nil {
		t.Fatal(err)
	}

	for name, c := range map[string]struct {
		session Session
		want    error
	}{
		"its launch":         {Session{Coordinators: []string{launch.Address}}, errLaunchEnded},
		"the user's timeout": {Session{Coordinators: []string{launch.Address}, ReconnectTimeout: time.Second}, client.ErrUnreachable},
		"another cluster":    {Session{Coordinators: []string{"127.0.0.1:2"}}, client.ErrUnreachable},
	} {
		synctest.Test(t, func(t *testing.T) {
			lock, err := filelock.TryLock(filepath.Join(dir, launchenv.LockFile))
			if err != nil {
				t.Fatal(err)
			}
			defer lock.Close()
			defer time.AfterFunc(lifetime, func() { _ = lock.Close() }).Stop()

			s, began := c.session, time.Now()
			s.Log = io.Discard
			s.Security.Dialer = refusing(0)
			err = s.Follow(t.Context(), func(context.Context, *client.Client) error { return nil })
			if !errors.Is(err, c.want) {
				t.Errorf("%s: the error is %v, want %v", name, err, c.want)
			}
			if waited := time.Since(began); (waited >= lifetime) != (c.want == errLaunchEnded) || waited > lifetime+launchCheckInterval {
				t.Errorf("%s: gave up after %s, and the launch lived for %s", name, waited, lifetime)
			}
		})
	}
}
