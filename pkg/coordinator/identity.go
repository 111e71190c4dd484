package coordinator

import (
	"context"
	"crypto/x509"

	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/auth"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/identity"
)

// identity returns the settings for certificates and tokens. Call withDefaults first.
func (c Config) identity() identity.Settings {
	return identity.Settings{ID: c.ID, Advertise: c.Advertise, DataDir: c.DataDir, HTTPHosts: c.HTTPHosts,
		Authority: c.Authority, Token: c.Token, Security: c.Security, Now: c.Faults.Now}
}

// openIdentity opens the identity service, which manages the cluster's id, join tokens, certificates and revocations.
func (c *Coordinator) openIdentity() (*identity.Service, error) {
	return identity.Open(identity.Config{
		Settings: c.conf.identity(), Log: c.log, Revoked: c.revoked, Group: c.raft, Saved: c.raft.Variables(),
		Read: c.fsm.Read, Changed: c.fsm.Changed, Propose: c.propose, Status: c.toStatus, Dial: c.conns.get,
		Caller: func(ctx context.Context) (string, *x509.Certificate) {
			return auth.UserOf(ctx).Name, auth.CertifiedOf(ctx).Cert
		},
		Leads: func() bool { return c.leading.Load() != nil },
		Workers: func() []string {
			if l := c.leading.Load(); l != nil {
				return l.sessions.Connected()
			}
			return nil
		},
	})
}
