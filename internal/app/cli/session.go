package cli

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/spf13/pflag"
	"google.golang.org/grpc/codes"

	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/pkg/client"
)

// basePort is the port of the first coordinator of `lockstep up`, where the other commands
// look for it by default.
const basePort = 7400

const (
	// answerTimeout bounds commands that make a single request.
	answerTimeout = 15 * time.Second
	// answerPatience is how long a command looks for a coordinator that answers. That is
	// enough for the election of a leader. Commands that follow a job are more patient once
	// they are connected (see client.Config).
	answerPatience = 3 * time.Second
)

// session holds the flags that tell commands how to reach a running cluster.
type session struct {
	coordinators []string
	security     secure.Config
	warned       bool // that the user's certificate ends
}

func (s *session) addFlags(f *pflag.FlagSet) {
	f.StringSliceVarP(&s.coordinators, "coordinators", "c", []string{fmt.Sprintf("127.0.0.1:%d", basePort)},
		"addresses of coordinators, host:port; one is enough")
	f.StringVar(&s.security.CA, "tls-ca", "", "certificate of the cluster's authority (ca.pem from lockstep certs)")
	f.StringVar(&s.security.Cert, "tls-cert", "", "your certificate")
	f.StringVar(&s.security.Key, "tls-key", "", "private key of your certificate")
	s.security.AddProxyFlag(f)
}

// ask runs do, which makes a single request, with a client and a deadline.
func (s *session) ask(ctx context.Context, do func(ctx context.Context, c *client.Client) error) error {
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	return s.with(ctx, answerPatience, do)
}

// follow runs do, which may take as long as a job. It first checks that a coordinator answers.
func (s *session) follow(ctx context.Context, do func(ctx context.Context, c *client.Client) error) error {
	err := s.ask(ctx, func(ctx context.Context, c *client.Client) error {
		_, err := c.Nodes(ctx)
		return err
	})
	if err != nil {
		return err
	}
	return s.talk(ctx, do)
}

// talk runs do with a patient client and no deadline except that of ctx.
func (s *session) talk(ctx context.Context, do func(ctx context.Context, c *client.Client) error) error {
	return s.with(ctx, 0, do)
}

// with runs do with a client. Calls fail if no coordinator answers for the time patience; 0 selects
// the default of client.Config.
func (s *session) with(ctx context.Context, patience time.Duration, do func(ctx context.Context, c *client.Client) error) error {
	c, err := client.New(client.Config{Coordinators: s.coordinators, Security: s.security, Patience: patience})
	if err != nil {
		return usageError{err}
	}
	defer c.Close()
	if soon := secure.ExpiryWarning(s.security.Ends(), time.Now()); soon != "" && !s.warned {
		s.warned = true
		fmt.Fprintf(os.Stderr, "lockstep: warning: your certificate %s %s: ask for a new one\n", s.security.Cert, soon)
	}
	return explain(do(ctx, c))
}

// explain adds a hint for the user to an error of the cluster.
func explain(err error) error {
	if err == nil || errors.Is(err, context.Canceled) {
		return err
	}
	if errors.Is(err, client.ErrUnreachable) {
		return hint{err, reachHint(err.Error())}
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return hint{errors.New("the cluster did not answer in time"), "it may have lost the quorum of its coordinators; the log of each says what keeps it from the others"}
	}
	var refusal *client.Error
	if !errors.As(err, &refusal) {
		return err
	}
	switch refusal.Code {
	case codes.InvalidArgument:
		return usageError{refusal}
	case codes.NotFound:
		if strings.Contains(refusal.Error(), "`lockstep ") {
			return refusal // it says where to look
		}
		return hint{refusal, "`lockstep jobs` lists all jobs"}
	case codes.Unimplemented:
		return hint{refusal, "the cluster runs an older release, which cannot do this; `lockstep nodes` shows the versions of its machines"}
	case codes.Canceled:
		return context.Canceled
	case codes.DeadlineExceeded:
		return hint{refusal, "`lockstep nodes` shows which coordinators and workers are alive"}
	}
	return err
}

// reachHint says what to do when no coordinator answers. If only one side uses TLS, only the
// text of gRPC's error reveals that.
func reachHint(text string) string {
	switch {
	case strings.Contains(text, "no leader for "):
		return "start the coordinators that are down; the log of each says what keeps it from the others"
	case strings.Contains(text, "tls: bad certificate"):
		return "the cluster refuses your certificate, which may have been revoked: ask an administrator for a new one"
	case strings.Contains(text, "error reading server preface"):
		return "does the cluster use TLS? give --tls-ca, --tls-cert and --tls-key; `lockstep certs` creates the files"
	case strings.Contains(text, "does not look like a TLS handshake"):
		return "the cluster does not use TLS: leave out --tls-ca, --tls-cert and --tls-key"
	case strings.Contains(text, "authentication handshake failed"):
		return "do --tls-ca and the certificates belong to this cluster, and are they valid for these addresses? `lockstep certs` creates them"
	}
	return "is a cluster running there? `lockstep up` starts one on this machine, --coordinators names another"
}
