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

	"github.com/lockstep-ml/lockstep/internal/app/home"
	"github.com/lockstep-ml/lockstep/internal/app/usererr"
	"github.com/lockstep-ml/lockstep/internal/transport/join"
)

// JoinedCluster stands for the addresses of the cluster that the user has joined. It is for commands
// that work on this machine unless they get addresses.
const JoinedCluster = "joined"

// renewGrace is how long a command that is done waits for the renewal of the user's certificate.
const renewGrace = 2 * time.Second

// Joined lets a Session use the cluster that the user has joined with `lockstep join` or `up --listen`.
type Joined struct {
	// Addressed reports whether the user has named coordinators.
	Addressed func() bool

	renewed atomic.Bool
}

// Resolve returns the session with the addresses and the certificate of the cluster that the user has joined.
// It changes nothing if the user has named a certificate, or only other addresses.
func (s Session) Resolve() (Session, error) {
	named := slices.Equal(s.Coordinators, []string{JoinedCluster})
	if s.Joined == nil || s.Security.Enabled() && !named {
		return s, nil
	}
	addressed := s.Joined.Addressed() && !named
	var id *join.Identity
	dir, err := join.Home("user")
	if err == nil {
		_, err = os.Stat(dir) // services and containers often have a home directory that they may not enter
	}
	if err == nil {
		if id, err = join.Load(dir); err != nil && !addressed {
			return s, usererr.Usage(err)
		}
	}
	switch {
	case id == nil && named:
		return s, usererr.Usage(errors.New(cmp.Or(s.workerHint(), "you have not joined a cluster: run `lockstep join` with a user's token, or give addresses")))
	case id == nil:
		return s, nil
	case !addressed:
		s.Coordinators = id.Record().Coordinators
	case !s.names(id):
		return s, nil
	}
	if s.Security.Enabled() {
		return s, nil
	}
	s.Security, s.identity = id.Security(s.Security), id
	return s, id.Check(time.Now())
}

// names reports whether one of the session's addresses belongs to the cluster of id.
func (s Session) names(id *join.Identity) bool {
	return slices.ContainsFunc(s.Coordinators, func(a string) bool { return a == JoinedCluster || slices.Contains(id.Record().Coordinators, a) })
}

// workerHint says how to become a user of the cluster that this machine has joined as a worker. It
// returns "" if there is none, or the user means another.
func (s Session) workerHint() string {
	h, err := home.Open()
	if err != nil || s.Joined == nil || s.Security.Enabled() {
		return ""
	}
	id, _ := join.Load(join.NodeDir(h.Joined())) // the worker reports a damaged one
	if id == nil || s.Joined.Addressed() && !s.names(id) {
		return ""
	}
	return "this machine has joined only as a worker, and commands need a user's token: get one from an administrator " +
		"(`lockstep token create --user NAME`), and run `lockstep join " + strings.Join(id.Record().Coordinators, ",") + " --token …`"
}

// renew renews the certificate and learns the coordinators while the command works, once in a process.
// The result waits for that, unless the command's error says that it is in vain.
func (s Session) renew(ctx context.Context) (finish func(vain bool)) {
	if s.identity == nil || s.Joined.renewed.Swap(true) {
		return func(bool) {}
	}
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		_, _ = s.identity.Renew(ctx, s.Security) // the next command tries again, and warns in the last month
	}()
	return func(vain bool) {
		if !vain {
			defer time.AfterFunc(renewGrace, cancel).Stop()
			<-done
		}
		cancel()
		<-done
	}
}
