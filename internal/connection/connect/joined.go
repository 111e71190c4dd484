package connect

import (
	"cmp"
	"context"
	"errors"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/lockstep-ml/lockstep/internal/connection/home"
	"github.com/lockstep-ml/lockstep/internal/transport/join"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
)

// JoinedCluster is a placeholder address for the cluster that the user has joined with `lockstep join`. Some commands
// run on the local machine unless they are given coordinator addresses. The placeholder points such a command at the
// joined cluster.
const JoinedCluster = "joined"

// renewGrace is how long a finished command waits for the background renewal of the user's certificate.
const renewGrace = 2 * time.Second

// Joined lets a Session use the cluster that the user has joined with `lockstep join` or `up --listen`.
type Joined struct {
	// Addressed reports whether the user has specified coordinator addresses explicitly.
	Addressed func() bool

	renewed atomic.Bool
}

// Resolve returns a copy of the session that uses the coordinator addresses and the certificate saved by `lockstep
// join`. It returns the session unchanged if the user has specified their own certificate, or if none of the addresses
// that the user has specified belongs to the joined cluster.
func (s Session) Resolve() (Session, error) {
	named := slices.Equal(s.Coordinators, []string{JoinedCluster})
	if s.Joined == nil || s.Security.Enabled() && !named {
		return s, nil
	}
	addressed := s.Joined.Addressed() && !named
	var id *join.Identity
	dir, err := join.Home("user")
	if err == nil {
		// Treat any error as not having joined. Services and containers often have a home directory that they may not
		// access.
		_, err = os.Stat(dir)
	}
	if err == nil {
		id, err = join.Load(dir)
		if err != nil && !addressed {
			return s, usererr.Usage(err)
		}
	}
	switch {
	case id == nil && named:
		return s, usererr.Usage(errors.New(cmp.Or(s.workerHint(), "you have not joined a cluster: run `lockstep join` with a user's token, or give the addresses of the coordinators")))
	case id == nil:
		return s, nil
	case !addressed:
		s.Coordinators = id.Record().Coordinators
	// The user has specified the addresses of another cluster, for which the saved certificate is not valid.
	case !s.usesClusterOf(id):
		return s, nil
	}
	if s.Security.Enabled() {
		return s, nil
	}
	s.Security, s.identity = id.Security(s.Security), id
	return s, id.Check(time.Now())
}

// usesClusterOf reports whether any of the session's coordinator addresses belongs to the cluster that issued the given
// identity, which is a certificate saved by `lockstep join`.
func (s Session) usesClusterOf(id *join.Identity) bool {
	return slices.ContainsFunc(s.Coordinators, func(a string) bool { return a == JoinedCluster || slices.Contains(id.Record().Coordinators, a) })
}

// workerHint returns advice on how to join as a user, for a machine that has joined its cluster only as a worker. It
// returns "" if the machine has not joined as a worker, or if the session is for a different cluster.
func (s Session) workerHint() string {
	h, err := home.Open()
	if err != nil || s.Joined == nil || s.Security.Enabled() {
		return ""
	}
	id, _ := join.Load(join.NodeDir(h.Joined())) // Ignore the error: the worker itself reports a damaged identity.
	if id == nil || s.Joined.Addressed() && !s.usesClusterOf(id) {
		return ""
	}
	return "this machine has joined only as a worker, and commands need a user's token: get one from an administrator " +
		"(`lockstep token create --user NAME`), and run `lockstep join " + strings.Join(id.Record().Coordinators, ",") + " --token …`"
}

// renew renews the user's certificate and refreshes the saved coordinator addresses in the background, while the
// command runs. It does so at most once per process.
//
// The returned function waits up to renewGrace for the renewal to finish. If its argument is true, because the cluster
// is unreachable, it cancels the renewal immediately.
func (s Session) renew(ctx context.Context) (finish func(unreachable bool)) {
	if s.identity == nil || s.Joined.renewed.Swap(true) {
		return func(bool) {}
	}
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		// Ignore the error: the next command tries again, and warns the user in the certificate's last month.
		_, _ = s.identity.Renew(ctx, s.Security)
	}()
	return func(unreachable bool) {
		if !unreachable {
			defer time.AfterFunc(renewGrace, cancel).Stop()
			<-done
		}
		cancel()
		<-done
	}
}
