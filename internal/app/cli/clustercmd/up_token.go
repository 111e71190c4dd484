package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/lockstep-ml/lockstep/internal/app/config"
	"github.com/lockstep-ml/lockstep/internal/app/localcluster"
	"github.com/lockstep-ml/lockstep/internal/storage/atomicfile"
	"github.com/lockstep-ml/lockstep/internal/transport/join"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/pkg/client"
)

// minValidity is the remaining lifetime that a token needs for up to print it again.
const minValidity = time.Hour

// tokenFile returns the file with the last token of up. Jobs cannot read a data directory.
func (u *sharedUp) tokenFile(m member) string { return filepath.Join(u.config.Dir, m.ID, "join-token") }

// token returns the last token of up if workers can still join with it, and otherwise a new one.
func (u *sharedUp) token(ctx context.Context, c *client.Client, m member) (v tokenView, err error) {
	last, _ := join.ReadToken(u.tokenFile(m)) // there is none at first
	err = u.await(ctx, func() error {
		all, err := c.Tokens(ctx)
		if err != nil {
			return err
		}
		for _, t := range all {
			if v = viewOfToken(t, time.Now().Add(minValidity)); v.ID == last.ID && v.State == "valid" {
				v.Token = last.Text()
				return nil
			}
		}
		v, _, err = tokenRequest{validFor: tokenLifetime}.create(ctx, c)
		return err
	})
	return v, err
}

// keptToken is token, and saves the result for the next start.
func (u *sharedUp) keptToken(ctx context.Context, c *client.Client, m member) (tokenView, error) {
	v, err := u.token(ctx, c, m)
	if err != nil {
		return v, err
	}
	_ = atomicfile.WritePrivate(u.tokenFile(m), []byte(v.Token+"\n")) // a full disk only costs another token
	return v, nil
}

// joinLine prints how to add a machine.
func (u *sharedUp) joinLine(out io.Writer, token tokenView) {
	fmt.Fprintf(out, "\nready. To add a machine, run there until %s:\n  lockstep join %s --token %s\n", token.until(), u.advertise, token.Token)
}

// startWorkers starts the workers of this machine. Only one without a usable certificate gets a token, and one
// that was revoked stays out.
func (u *sharedUp) startWorkers(ctx context.Context, c *client.Client, cluster *localcluster.Cluster, m member) error {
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
		id, _ := join.Load(dir) // if it is damaged, the worker joins again
		if id == nil || id.Check(time.Now()) != nil || !id.Security(secure.Config{}).Trusts(authority.Fingerprint()) {
			if token, err = u.keptToken(ctx, c, m); err != nil {
				return err
			}
		} else if _, err := id.Renew(ctx, secure.Config{}, u.local); errors.Is(err, join.ErrRefused) {
			fmt.Fprintf(u.info, "lockstep: warning: worker %s was revoked, and is not started; to let it join again, delete %s and restart up\n", id.Record().Name, dir)
			continue
		} else if errors.Is(err, join.ErrOtherCluster) { // the coordinator has lost its data, and its workers follow it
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

// standingToken returns the variable that gives the coordinator the token of --token. Unlike an argument, other
// users cannot read it.
func (u *sharedUp) standingToken(m member) ([]string, error) {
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
		err = fmt.Errorf("%v is not for the workers of this cluster; `lockstep token create --authority %s` prints one", token, m.Authority)
	}
	if err != nil {
		return nil, config.Refuse(f, err.Error(), u.info) // a variable or key may be meant for join
	}
	if _, err := os.Stat(f.Value.String()); err == nil { // the coordinator hides the file from jobs
		return []string{config.Env("token") + "=" + f.Value.String()}, nil
	}
	return []string{config.Env("token") + "=" + token.Text()}, nil
}
