// Package connect connects commands to a running cluster. It chooses the timeouts of their RPCs, and adds hints to the
// cluster's errors that explain what the user can do about them.
package connect

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/lockstep-ml/lockstep/internal/transport/join"
	"github.com/lockstep-ml/lockstep/internal/transport/refusal"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
	"github.com/lockstep-ml/lockstep/pkg/client"
)

// BasePort is the port of the first coordinator of `lockstep up`, where the other commands
// look for it by default.
const BasePort = 7400

const (
	// AnswerTimeout is the timeout for commands that make a single request.
	AnswerTimeout = 15 * time.Second
	// AnswerPatience is how long a command with a single request keeps trying to find a coordinator that responds. It
	// can be shorter than a leader election, because a coordinator holds requests until the election is over. Commands
	// that follow a job wait longer once they are connected (see client.Config).
	AnswerPatience = 3 * time.Second
	// talkPatience is how long a command that makes many requests keeps trying to find a coordinator that responds.
	talkPatience = 10 * time.Second
)

// Session holds the settings for connecting to a running cluster.
type Session struct {
	Coordinators []string
	Security     secure.Config
	// Patience is how long to keep looking for a coordinator that responds. Zero selects the default timeouts.
	Patience time.Duration
	Log      io.Writer // Log receives warnings. If it is nil, they go to standard error.
	// Joined lets the session use the cluster saved by `lockstep join`. If it is nil, that cluster is ignored.
	Joined *Joined
	warned bool // warned is true once the user has been warned that their certificate expires soon.

	// ReconnectTimeout is how long Follow waits for the cluster during an outage; see client.Config.ReconnectTimeout.
	// OnOutage, if not nil, is called when an outage begins and ends, instead of printing a message to Log.
	ReconnectTimeout time.Duration
	OnOutage         func(error)

	// identity is the user's saved identity in the joined cluster. Resolve sets it only if the session uses that
	// identity's certificate.
	identity *join.Identity
}

// Ask connects to the cluster and calls the given function with a short deadline. Use it for commands that make a
// single request.
func (s *Session) Ask(ctx context.Context, do func(ctx context.Context, c *client.Client) error) error {
	ctx, cancel := context.WithTimeout(ctx, AnswerTimeout+s.patience())
	defer cancel()
	return s.With(ctx, AnswerPatience, do)
}

// Follow connects to the cluster and calls the given function, which may run for as long as a job does. It fails
// quickly if no coordinator responds at the start. After that, RPCs that submit or watch a job wait for the cluster to
// come back from an outage. If the user has set ReconnectTimeout, Follow waits at the start too.
func (s *Session) Follow(ctx context.Context, do func(ctx context.Context, c *client.Client) error) error {
	if s.ReconnectTimeout != 0 {
		return s.Reconnect(ctx, do)
	}

	err := s.Ask(ctx, func(ctx context.Context, c *client.Client) error {
		_, err := c.Nodes(ctx)
		return err
	})
	if err != nil {
		return err
	}
	return s.Reconnect(ctx, do)
}

// Reconnect is like [Session.Follow], for a cluster that has already responded to this command. The address is then
// known to be right, so Reconnect also waits for a cluster that is down at the start.
func (s *Session) Reconnect(ctx context.Context, do func(ctx context.Context, c *client.Client) error) error {
	conf := client.Config{Patience: s.patience(), ReconnectTimeout: s.ReconnectTimeout, OnOutage: s.OnOutage}
	if conf.OnOutage == nil {
		conf.OnOutage = s.reportOutage
	}
	return s.withConfig(ctx, conf, func(ctx context.Context, c *client.Client) error {
		if err := s.awaitCluster(ctx, c); err != nil {
			return err
		}
		return do(ctx, c)
	})
}

// Talk connects to the cluster and calls the given function, without adding a deadline to ctx. Use it for commands that
// make many requests.
func (s *Session) Talk(ctx context.Context, do func(ctx context.Context, c *client.Client) error) error {
	return s.With(ctx, talkPatience, do)
}

// With connects to the cluster and calls the given function. While no coordinator responds, each RPC is retried for the
// given duration, unless the session has a patience of its own or belongs to a launch.
func (s *Session) With(ctx context.Context, patience time.Duration, do func(ctx context.Context, c *client.Client) error) error {
	return s.withConfig(ctx, client.Config{Patience: cmp.Or(s.patience(), patience)}, do)
}

func (s *Session) log() io.Writer { return cmp.Or[io.Writer](s.Log, os.Stderr) }

// withConfig creates a client from conf and the session's addresses and certificates, and calls the given function with
// it. It adds a hint for the user to the resulting error.
func (s *Session) withConfig(ctx context.Context, conf client.Config, do func(ctx context.Context, c *client.Client) error) error {
	to, err := s.Resolve()
	if err != nil {
		return err
	}
	conf.Coordinators, conf.Security = to.Coordinators, to.Security
	c, err := client.New(conf)
	if err != nil {
		return usererr.Usage(err)
	}
	defer c.Close()
	if warning := secure.ExpiryWarning(to.Security.Ends(), time.Now()); warning != "" && !s.warned {
		s.warned = true
		fmt.Fprintf(s.log(), "lockstep: warning: your certificate %s %s: ask for a new one\n", to.Security.Cert, warning)
	}
	// Renew the certificate in the background, so that the renewal does not delay the command.
	finish := to.renew(ctx)
	err = s.whileLaunchLives(ctx, func(ctx context.Context) error { return do(ctx, c) })
	unreachable := errors.Is(err, client.ErrUnreachable)
	finish(unreachable)

	// Add the most specific hint that applies.
	if hint := s.lostHint(err); hint != "" {
		return usererr.Hint(err, hint)
	}
	if unreachable && to.identity != nil {
		return usererr.Hint(err, joinedHint(err))
	}
	if unreachable {
		if hint := to.workerHint(); hint != "" {
			return usererr.Hint(err, hint)
		}
	}
	return explain(err)
}

// explain adds a hint for the user to an error that was returned by the cluster.
func explain(err error) error {
	if err == nil || errors.Is(err, context.Canceled) {
		return err
	}
	if errors.Is(err, client.ErrUnreachable) {
		return usererr.Hint(err, reachHint(err))
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return usererr.Hint(errors.New("the cluster did not answer in time"), "its coordinators may have lost their quorum; each coordinator's log says why it cannot reach the others")
	}
	var refused *client.Error
	if !errors.As(err, &refused) {
		return err
	}
	switch refused.Code {
	case codes.InvalidArgument:
		return usererr.Usage(refused)
	case codes.Unimplemented:
		return usererr.Hint(refused, "the cluster runs an older release, which cannot do this; upgrade all coordinators, whose versions `lockstep nodes` shows")
	case codes.Canceled:
		return context.Canceled
	case codes.DeadlineExceeded:
		return usererr.Hint(refused, "`lockstep nodes` shows which coordinators and workers are alive")
	}
	return err
}

// reachHint returns advice for the user when no coordinator responds.
func reachHint(err error) string {
	switch cause := refusal.OfTLS(err); {
	case leaderless(err):
		return "start the coordinators that are down; each coordinator's log says why it cannot reach the others"
	case cause == refusal.BadCertificate:
		return "the cluster refuses your certificate, which may have been revoked: ask an administrator for a new one"
	case cause == refusal.WrongTime:
		return secure.CheckClocks + "; if they are right, the coordinator needs a new certificate"
	case cause == refusal.ServerWantsTLS, cause == refusal.OtherAlert:
		return "does the cluster use TLS? run `lockstep join HOST:PORT --as user`, the first time with a user's --token, or give --tls-ca, --tls-cert and --tls-key; `lockstep certs` creates the files"
	case cause == refusal.Busy:
		return "the coordinator has too many new connections at the moment; try again"
	case cause == refusal.ServerLacksTLS:
		return "the cluster does not use TLS: leave out --tls-ca, --tls-cert and --tls-key"
	case cause == refusal.Untrusted:
		return "do --tls-ca and the certificates belong to this cluster, and are they valid for these addresses? `lockstep certs` creates them"
	}
	return "is a cluster running there? `lockstep up` starts one on this machine, --coordinators selects another one"
}

// leaderless reports whether err means that a coordinator responded, but its group has no leader.
func leaderless(err error) bool { return errors.As(err, new(interface{ Leaderless() })) }

// joinedHint returns advice for the user when no coordinator of the cluster that they joined with `lockstep join`
// responds.
func joinedHint(err error) string {
	switch cause := refusal.OfTLS(err); {
	case leaderless(err), cause == refusal.WrongTime:
		return reachHint(err)
	case cause == refusal.BadCertificate:
		return "the cluster refuses your certificate, which may have been revoked: ask an administrator for a token, and run `lockstep join` with it"
	}
	return "this is the cluster that you have joined (`lockstep whoami`). If it has a new address, run `lockstep join NEW:PORT --as user`, which needs no token;\n" +
		"  --coordinators names another cluster, and `lockstep leave` forgets this one"
}
