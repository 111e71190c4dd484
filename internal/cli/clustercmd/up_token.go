package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/lockstep-ml/lockstep/internal/node/localcluster"
	"github.com/lockstep-ml/lockstep/internal/storage/atomicfile"
	"github.com/lockstep-ml/lockstep/internal/transport/join"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/internal/userio/config"
	"github.com/lockstep-ml/lockstep/pkg/client"
)

// minValidity is the minimum remaining lifetime of a saved join token that `lockstep up` reuses.
const minValidity = time.Hour

// tokenFile returns the path of the file in which `lockstep up` saves its latest join token. The file is in the
// coordinator's data directory, because jobs are not allowed to read there.
func (u *upCommand) tokenFile(m member) string {
	return filepath.Join(u.config.Dir, m.ID, "join-token")
}

// token returns a join token for workers. It reuses the saved token if that is still valid for long enough, and
// otherwise creates a new one.
func (u *upCommand) token(ctx context.Context, c *client.Client, m member) (v tokenView, err error) {
	last, _ := join.ReadToken(u.tokenFile(m)) // Ignore the error, because the file does not exist on the first start.
	err = u.await(ctx, func() error {
		all, err := c.Tokens(ctx)
		if err != nil {
			return err
		}
		for _, t := range all {
			v = viewOfToken(t, time.Now().Add(minValidity))
			if v.ID == last.ID && v.State == "valid" {
				v.Token = last.Text()
				return nil
			}
		}
		v, _, err = tokenRequest{validFor: tokenLifetime}.create(ctx, c)
		return err
	})
	return v, err
}

// keptToken returns a join token for workers, and saves it so that the next start can reuse it.
func (u *upCommand) keptToken(ctx context.Context, c *client.Client, m member) (tokenView, error) {
	v, err := u.token(ctx, c, m)
	if err != nil {
		return v, err
	}
	// Ignore the error. If the disk is full, the next start simply creates another token.
	_ = atomicfile.WritePrivate(u.tokenFile(m), []byte(v.Token+"\n"))
	return v, nil
}

// joinLine prints the command with which another machine joins the cluster.
func (u *upCommand) joinLine(out io.Writer, token tokenView) {
	fmt.Fprintf(out, "\nready. To add a machine, run there until %s:\n  lockstep join %s --token %s\n", token.until(), u.advertise, token.Token)
}

// startWorkers starts the workers of this machine. A worker gets a join token only if it has no usable certificate. A
// worker whose certificate was revoked is not started.
func (u *upCommand) startWorkers(ctx context.Context, c *client.Client, cluster *localcluster.Cluster, m member) error {
	authority, err := secure.OpenAuthority(m.Authority)
	if err != nil {
		return err
	}
	if err := u.await(ctx, func() error { _, err := c.Tokens(ctx); return err }); err != nil {
		return err
	}
	for i := range u.config.Workers {
		name, token := fmt.Sprintf("w%d", i+1), tokenView{}
		dir := join.NodeDir(filepath.Join(u.config.Dir, name))
		id, _ := join.Load(dir) // Ignore the error, because a worker with a damaged identity simply joins again.
		if id == nil || id.Check(time.Now()) != nil || !id.Security(secure.Config{}).Trusts(authority.Fingerprint()) {
			if token, err = u.keptToken(ctx, c, m); err != nil {
				return err
			}
		} else if _, err := id.Renew(ctx, secure.Config{}, u.local); errors.Is(err, join.ErrRefused) {
			fmt.Fprintf(u.info, "lockstep: warning: worker %s was revoked, and is not started; to let it join again, delete %s and restart up\n", id.Record().Name, dir)
			continue
		} else if errors.Is(err, join.ErrOtherCluster) {
			// The coordinator has lost its data and bootstrapped a new cluster. Forget the old identity, so that the worker
			// joins the new cluster.
			if token, err = u.keptToken(ctx, c, m); err == nil {
				err = join.Forget(dir)
			}
			if err != nil {
				return err
			}
		}
		if err := cluster.StartWorker(name, u.workerAddress(i), token.Token); err != nil {
			return err
		}
	}
	return nil
}

// standingToken returns the environment variable that passes the value of --token to the coordinator. We do not pass it
// as an argument, because other users of the machine can read a process's arguments.
func (u *upCommand) standingToken(m member) ([]string, error) {
	f := u.settings.flags.Lookup("token")
	if f.Value.String() == "" {
		return nil, nil
	}
	authority, err := secure.OpenAuthority(m.Authority)
	if err != nil {
		return nil, err
	}
	token, err := join.ReadToken(f.Value.String())
	if err == nil && (!token.Worker || token.Authority != authority.Fingerprint()) {
		err = fmt.Errorf("%v is not a worker token for this cluster; create one with `lockstep token create --authority %s`", token, m.Authority)
	}
	if err != nil {
		// A token from the environment or a file may be intended for `lockstep join`, so it only causes a warning.
		return nil, config.Refuse(f, err.Error(), u.info)
	}
	// If the token came from a file, pass the path, so that the coordinator can hide that file from jobs.
	if _, err := os.Stat(f.Value.String()); err == nil {
		return []string{config.Env("token") + "=" + f.Value.String()}, nil
	}
	return []string{config.Env("token") + "=" + token.Text()}, nil
}
