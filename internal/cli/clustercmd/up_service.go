package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/lockstep-ml/lockstep/internal/connection/address"
	"github.com/lockstep-ml/lockstep/internal/connection/home"
	"github.com/lockstep-ml/lockstep/internal/node/service"
	"github.com/lockstep-ml/lockstep/internal/transport/join"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
	"github.com/lockstep-ml/lockstep/pkg/client"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// install implements `lockstep up --service`. Steps that can fail because of a user's mistake run in this process,
// where the user sees the error. The service does the rest.
func (u *upCommand) install(cmd *cobra.Command) error {
	if err := u.reclaim(); err != nil {
		return err
	}
	s, err := service.Open(cmd, service.Up)
	if err != nil {
		return err
	}
	if !u.listens() {
		return usererr.Usage(errors.New("--service needs --listen: use 0.0.0.0 for a cluster that other machines can join, or 127.0.0.1 for this machine alone"))
	}
	var m member
	return s.Install(cmd.Context(), func() (err error) {
		m, err = u.prepare(cmd, s)
		return err
	}, func(ctx context.Context) error { return u.awaitService(ctx, cmd.OutOrStdout(), s, m) })
}

// prepare runs before the service is installed. It sets up the coordinator either to bootstrap a new cluster or to join
// an existing one. It also stores automatically chosen values in the flags, so that the service does not choose
// different ones.
func (u *upCommand) prepare(cmd *cobra.Command, s *service.Service) (m member, err error) {
	if err := u.complete(cmd); err != nil {
		return m, usererr.Usage(err)
	}
	lock, err := lockDir(u.config.Dir)
	if err != nil {
		return m, err
	}
	defer lock.Close()
	if m, err = u.member(cmd.Context()); err != nil {
		return m, err
	}
	if _, err := u.standingToken(m); err != nil {
		return m, usererr.Usage(err)
	}
	if !s.Reaches(m.Authority) {
		own := filepath.Join(u.config.Dir, "authority")
		if err := copyAuthority(m.Authority, own); err != nil {
			return m, err
		}
		m.Authority = own
	}
	if _, noRoute := address.Own(); u.chosen && (noRoute != "" || u.join != "") {
		err = cmd.Flags().Set("advertise", u.advertise)
	}
	return m, errors.Join(err, u.save(m), cmd.Flags().Set("authority", m.Authority))
}

// copyAuthority copies a certificate authority to another directory. It does nothing if the destination already holds
// the same authority.
func copyAuthority(from, to string) error {
	source, err := secure.OpenAuthority(from)
	if err != nil {
		return err
	}
	if known, err := secure.OpenAuthority(to); err == nil && known.Fingerprint() == source.Fingerprint() {
		return nil
	}
	if err := os.Mkdir(to, 0o700); err != nil {
		return fmt.Errorf("copy %s for the service: %w", from, err)
	}
	for _, name := range []string{"ca.pem", "ca-key.pem"} {
		text, err := os.ReadFile(filepath.Join(from, name))
		if err == nil {
			err = os.WriteFile(filepath.Join(to, name), text, 0o600)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// awaitService waits until the newly installed service is ready. It then stores an admin identity for the user, and
// prints the command with which other machines join.
func (u *upCommand) awaitService(ctx context.Context, out io.Writer, s *service.Service, m member) error {
	// Use a temporary admin identity, because the one in the cluster's directory belongs to the service.
	dir, err := os.MkdirTemp("", "lockstep-admin-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	admin, err := u.admin(dir, m.Authority, "", []string{u.advertise}, u.local)
	if err != nil {
		return err
	}
	return admin.Talk(ctx, func(ctx context.Context, c *client.Client) error {
		var nodes *pb.NodesResponse
		err := u.await(ctx, func() (err error) {
			if nodes, err = c.Nodes(ctx); err == nil && !u.workersJoined() {
				err = errStarting
			}
			return err
		})
		if err = errors.Join(err, s.Settle(ctx)); err != nil {
			return err
		}
		token, err := u.token(ctx, c, m)
		if err != nil {
			return err
		}
		saveErr := u.saveAdmin(m, nodes)
		s.ForSudoUser(ctx, func(h home.Home) error { return u.saveAdminIn(h, m, nodes) })
		u.joinLine(out, token)
		fmt.Fprint(out, u.usage(saveErr))
		return nil
	})
}

// workersJoined reports whether all workers of this machine have a certificate.
func (u *upCommand) workersJoined() bool {
	for i := range u.config.Workers {
		// Ignore the error, because the worker may be in the middle of joining.
		if id, _ := join.Load(join.NodeDir(filepath.Join(u.config.Dir, fmt.Sprintf("w%d", i+1)))); id == nil {
			return false
		}
	}
	return true
}
