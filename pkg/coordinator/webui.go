package coordinator

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"path/filepath"

	"github.com/lockstep-ml/lockstep/internal/transport/localuser"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/internal/web"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/auth"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/identity"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/mux"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/webbackend"
)

// newWebUI returns the HTTP server for the web UI and the Prometheus metrics. The UI shows the training runs that this
// node has recorded.
func newWebUI(c *Coordinator) *http.Server {
	backend := c.webBackend()
	server := web.Server(web.Handler(web.Config{Runs: c.recorder.Store, Index: c.recorder.Index, Hosts: secure.HostNames(c.conf.Advertise, c.conf.HTTPHosts...), Access: c.access, Metrics: c.scrape,
		Cluster: backend, Model: backend.Model, Deleted: backend.Deleted, Users: c.users, Data: c.files.DataVersions, SeesData: visitorSeesData,
		Files: backend, Uploads: backend, DataRoot: backend.DataRoot, Progress: backend.Progress, Pending: backend.Pending, Announce: backend.Announce, Withdraw: backend.Withdraw}))
	server.Handler = gate{c.identity, c.raft}.webUI(server.Handler)
	server.ConnContext = func(ctx context.Context, conn net.Conn) context.Context {
		switch {
		case !c.conf.Security.Enabled():
			return ctx
		case !mux.Certified(conn):
			return context.WithValue(ctx, auth.VisitorKey{}, auth.Caller{Role: secure.Machine, Name: identity.PageUser})
		}
		ctx = context.WithValue(ctx, certificateKey{}, secure.CertificateOf(mux.Unwrap(conn)))
		return web.Trusted(context.WithValue(ctx, auth.VisitorKey{}, auth.OfConn(conn)))
	}
	return server
}

// visitorSeesData reports whether the web UI's visitor may read the data of the named user's jobs.
func visitorSeesData(ctx context.Context, owner string) bool {
	who, known := ctx.Value(auth.VisitorKey{}).(auth.Caller)
	return !known || who.SeesRecordsOf(owner) // Without TLS there are no user identities, so everything is visible.
}

// webAccess returns the access rules for the web UI. Without TLS it returns nil, and the UI admits everybody who can use
// the API on the same port.
func webAccess(conf Config) (*web.Access, error) {
	if !conf.Security.Enabled() {
		if _, private := conf.Listener.(*localuser.Listener); conf.PageToken != "" && !private {
			return nil, errors.New("--page-token needs TLS or --private. Without them, the token would protect only the web UI, " +
				"and anybody could still use the coordinator's API. Turn on TLS (as `lockstep up --listen` does), add --private, " +
				"or remove --page-token")
		}
		return nil, nil
	}
	access := &web.Access{}
	if conf.PageToken == "" {
		return access, nil
	}
	var err error
	if access.File, err = filepath.Abs(conf.PageToken); err == nil {
		access.Token, err = web.ReadToken(conf.PageToken)
	}
	if err != nil {
		return nil, fmt.Errorf("--page-token: %w", err)
	}
	return access, nil
}

// webBackend returns the backend through which the web UI submits and controls jobs.
func (c *Coordinator) webBackend() webbackend.Backend {
	return webbackend.Backend{DialSelf: c.dialSelf, Job: c.fsm.Job}
}
