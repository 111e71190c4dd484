package launch

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockstep-ml/lockstep/internal/connection/launchenv"
)

func TestRankRejoinsWhileTheFirstMayLive(t *testing.T) {
	const patience = 5 * time.Minute
	dialError := func(err error) error {
		return fmt.Errorf("%w; advice", &net.OpError{Op: "dial", Err: os.NewSyscallError("connect", err)})
	}
	refused, unreachable := dialError(syscall.ECONNREFUSED), dialError(syscall.EHOSTUNREACH)

	for _, c := range []struct {
		name             string
		failure          error
		lasts            time.Duration
		newRank, restart bool
		want             string // want is a part of the error, or "" if the rank must connect.
	}{
		{name: "a long outage", failure: unreachable, lasts: 2 * time.Hour},
		{name: "a frozen first rank", failure: context.DeadlineExceeded, lasts: 2 * time.Hour},
		{name: "a firewall that restarts", failure: refused, lasts: time.Minute},
		{name: "a killed first rank", failure: refused, lasts: 2 * patience, want: "probably been killed"},
		{name: "a launch that has ended", failure: errNoInvitation, lasts: time.Second, want: "the launch has ended"},
		{name: "a first pod that is replaced", failure: errNoInvitation, lasts: time.Minute, restart: true},
		{name: "a first rank that starts late", failure: errNoInvitation, lasts: time.Minute, newRank: true},
		{name: "a wrong address", failure: unreachable, lasts: 2 * patience, newRank: true, want: "could not connect to rank 0"},
	} {
		synctest.Test(t, func(t *testing.T) {
			repaired := time.Now().Add(c.lasts)
			dial := func(context.Context) (net.Conn, string, error) {
				if time.Now().Before(repaired) {
					return nil, "", c.failure
				}
				return nil, "first", nil
			}

			f := finder{config: Config{Task: launchenv.Task{Rank: 1, Restarts: c.restart}}, found: !c.newRank}
			_, _, err := f.find(t.Context(), dial, patience, newLog(io.Discard))
			if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
				t.Errorf("%s: got %v, want %q", c.name, err, c.want)
			}
		})
	}
}

// Two ranks of one machine are lost together. The first to return must not take the cores of both.
func TestRankKeepsItsNameAndThreadsWhenItRejoins(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &roster{ranks: 2, members: map[int]*enrolled{}}
		rank := func(rank int) <-chan order {
			return arrive(t, r, hello{Version: linkVersion, Rank: rank, Host: "node", Threads: 8})
		}
		orders := rank(0)
		rank(1)
		var log strings.Builder
		r.open(start{})
		r.reportTo(newLog(&log))
		before := (<-orders).Start

		for _, m := range r.present() {
			m.link.Close()
		}
		synctest.Wait()
		if after := (<-rank(0)).Start; after.Name != before.Name || after.Threads != before.Threads {
			t.Errorf("the rank has started as %+v, and has rejoined as %+v", before, after)
		}

		r.close(end{})
		for _, want := range []string{"lost the connection to node-rank1", "node-rank0 has joined"} {
			if !strings.Contains(log.String(), want) {
				t.Errorf("the log lacks %q:\n%s", want, &log)
			}
		}
	})
}
