package daemon

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"
	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/app/usererr"
	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/internal/storage/filelock"
	"github.com/lockstep-ml/lockstep/internal/transport/join"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
)

// How a worker gets its certificate with a token, and keeps it.

const (
	// renewEvery is the interval in which a worker asks whether its certificate is due.
	renewEvery = time.Hour
	// greetTimeout bounds that question at the start; the worker also starts without an answer.
	greetTimeout = 3 * time.Second
	// tellAgain is the interval in which a worker logs that it cannot join yet.
	tellAgain = 30 * time.Second
	// workerPort is the port of a worker that finds its own address, if it is free.
	workerPort = "7500"
)

func readToken(value string) (join.Token, error) {
	token, err := join.ReadToken(value)
	if err != nil {
		err = usererr.Usage(fmt.Errorf("--token: %w", err))
	}
	return token, err
}

// tokenFiles returns the files that may have the token of a node. A job that read one could let its owner join as a worker.
func tokenFiles(flags *pflag.FlagSet) []string {
	token, _ := flags.GetString("token")
	file, _ := flags.GetString("config") // a command of another program may lack the flag
	if _, err := os.Stat(token); err == nil {
		file = token
	}
	if token == "" || file == "" {
		return nil
	}
	return []string{file}
}

// otherKind returns the error for a token that is used as one of the other kind.
func otherKind(t join.Token) error {
	command := "lockstep token create"
	if t.Worker {
		command += " --user NAME"
	}
	return usererr.Usage(fmt.Errorf("%v is for a %s, not for a %s: ask an administrator for another (`%s`)", t, join.Kind(t.Worker), join.Kind(!t.Worker), command))
}

// enter completes the settings of a worker that has a token, or has joined before.
func (w *workerNode) enter(ctx context.Context, flags *pflag.FlagSet, log *zap.Logger) (err error) {
	conf := &w.conf
	if conf.ID = strings.ToValidUTF8(conf.ID, "-"); conf.ID == "" && !flags.Changed("id") { // a host name may be any bytes, or none
		conf.ID = "worker"
	}
	switch own := conf.Secure.Enabled() || conf.Secure.Insecure; {
	case own && w.token != "":
		return usererr.Usage(errors.New("--token cannot be combined with --tls-… or --insecure: the worker gets its certificate from the cluster"))
	case own:
		return nil
	case w.token != "":
		if err := conf.Validate(); err != nil {
			return usererr.Usage(err)
		}
	case conf.DataDir == "":
		return nil // worker.Run says so
	}
	if w.identity, err = join.Load(join.NodeDir(conf.DataDir)); w.token == "" && (w.identity == nil || err != nil) {
		return err
	}
	var given []string
	if flags.Changed("coordinators") || w.identity == nil {
		given = conf.Coordinators
	}
	if err := w.identify(ctx, given, log); err != nil {
		return err
	}
	r := w.identity.Record()
	if flags.Changed("id") && !strings.HasPrefix(r.Name, join.WorkerName(conf.ID)) {
		log.Warn("--id has no effect, because the worker has joined under another name; to rename it, delete the folder identity in --data-dir, and join with a token", zap.String("name", r.Name))
	}
	conf.ID, conf.Secure, conf.Coordinators = r.Name, w.identity.Security(conf.Secure), slices.Concat(unknown(r, given), r.Coordinators)
	conf.Learn = func(members []string) []string {
		all, err := w.identity.Learn(members)
		if err != nil {
			log.Warn("could not save the addresses of the coordinators", zap.Error(err))
		}
		return all
	}
	return w.listen(ctx, flags.Changed("listen"))
}

// unknown returns the addresses that r does not have.
func unknown(r join.Record, addresses []string) []string {
	return slices.DeleteFunc(slices.Clone(addresses), func(a string) bool { return slices.Contains(r.Coordinators, a) })
}

// identify makes w.identity one that works. It uses the token only if the present one does not, or
// the token is a new one of another cluster.
func (w *workerNode) identify(ctx context.Context, given []string, log *zap.Logger) error {
	lock, err := LockWorker(w.conf.DataDir)
	if err != nil {
		return err
	}
	defer lock.Close()
	r := join.Request{Dir: join.NodeDir(w.conf.DataDir), Coordinators: given, Name: join.WorkerName(w.conf.ID), Way: w.conf.Secure}
	noToken, mayWait := errors.New("no token"), false
	if w.token != "" {
		if r.Token, noToken = readToken(w.token); noToken == nil && !r.Token.Worker {
			return otherKind(r.Token)
		}
	}
	if id := w.identity; id != nil && (noToken != nil || r.Token.ID == id.Record().TokenID || id.Security(r.Way).Trusts(r.Token.Authority)) {
		id.SetSpareToken(r.Token.ID)
		err := id.Check(time.Now())
		if r.KeepKey = err != nil; err == nil { // the key keeps the name, unless it was revoked
			err = greet(ctx, id, r.Way, given)
		}
		switch {
		case errors.Is(err, join.ErrOtherCluster) && noToken == nil:
			r.KeepKey, mayWait = true, true
		case err == nil || errors.Is(err, join.ErrUnreachable):
			return nil
		case noToken != nil:
			return err
		}
		log.Warn("joining again", zap.Error(err))
		r.Coordinators = slices.Concat(unknown(id.Record(), given), id.Record().Coordinators)
	} else if noToken != nil {
		return noToken
	}
	r.Retry = retrying(w.patience, func(err error) { log.Warn("cannot join yet; will keep trying", zap.Error(err)) })
	joined, err := join.Join(ctx, r)
	if err != nil && mayWait {
		log.Warn("cannot join the cluster that answers; waiting for the former one, or the restore of its backup", zap.Error(err))
		return nil
	} else if err != nil {
		return err
	}
	w.identity = joined
	log.Info("joined the cluster", zap.String("name", w.identity.Record().Name), zap.Strings("coordinators", w.identity.Record().Coordinators))
	return secure.ForgetRevocations(w.conf.DataDir)
}

// LockWorker keeps workers out of a data directory until the result is closed.
func LockWorker(dataDir string) (io.Closer, error) {
	if err := os.MkdirAll(dataDir, 0o700); err != nil {
		return nil, fmt.Errorf("--data-dir: %w", err)
	}
	path := filepath.Join(dataDir, "lock")
	lock, err := filelock.TryLock(path)
	if errors.Is(err, filelock.ErrLocked) {
		return nil, fmt.Errorf("a worker is running in %s (%s): stop it first, or give another --data-dir; each worker needs its own", dataDir, filelock.Holder(path, "its machine is not known"))
	} else if err != nil {
		return nil, fmt.Errorf("--data-dir %s: %w", dataDir, err)
	}
	filelock.SetHolder(path, "a starting worker")
	return lock, nil
}

// greet checks that the cluster accepts an identity, at the addresses given if they are new. It returns
// join.ErrUnreachable for all that may pass.
func greet(ctx context.Context, id *join.Identity, way secure.Config, given []string) error {
	ctx, cancel := context.WithTimeout(ctx, greetTimeout)
	defer cancel()
	if len(unknown(id.Record(), given)) == 0 {
		given = nil
	}
	_, err := id.Renew(ctx, way, given...)
	if err == nil || errors.Is(err, join.ErrRefused) || errors.Is(err, join.ErrUnreachable) {
		return err
	}
	return fmt.Errorf("%w: %w", join.ErrUnreachable, err)
}

// retrying returns a join.Request.Retry that gives up after patience, unless that is 0. Meanwhile it
// calls tell now and then.
func retrying(patience time.Duration, tell func(error)) func(error) bool {
	began, told := time.Now(), time.Time{}
	return func(err error) bool {
		if patience > 0 {
			return time.Since(began) < patience
		}
		if time.Since(told) >= tellAgain {
			told = time.Now()
			tell(err)
		}
		return true
	}
}

// listen opens the worker's port, and fills in the addresses that were not given.
func (w *workerNode) listen(ctx context.Context, given bool) (err error) {
	conf, own := &w.conf, join.OwnAddress(ctx, w.conf.Coordinators)
	choices := []string{net.JoinHostPort(own.String(), workerPort), net.JoinHostPort(own.String(), "0")}
	switch _, port, noPort := net.SplitHostPort(conf.Advertise); {
	case given:
		choices = []string{conf.Listen}
	case noPort == nil:
		choices = []string{":" + port}
	case own.IsLoopback(): // the port is for the workers of lockstep up
		choices = choices[1:]
	}
	for _, conf.Listen = range choices {
		if conf.Listener, err = net.Listen("tcp", conf.Listen); err == nil {
			break
		}
	}
	if err != nil {
		return fmt.Errorf("--listen %s: %w", conf.Listen, err)
	}
	if host, _, _ := net.SplitHostPort(conf.Listen); conf.Advertise == "" && join.Unspecified(host) {
		_, port, _ := net.SplitHostPort(conf.Listener.Addr().String())
		conf.Advertise = net.JoinHostPort(own.String(), port)
	}
	return nil
}

// keepRenewed renews the certificate of a worker that has joined, until ctx ends. Open connections go on.
func (w *workerNode) keepRenewed(ctx context.Context) {
	for w.identity != nil && ctxtime.Sleep(ctx, cmp.Or(w.interval, renewEvery)) == nil {
		if token, err := join.ReadToken(w.token); err == nil { // its file may have changed
			w.identity.SetSpareToken(token.ID)
		}
		renewed, err := w.identity.Renew(ctx, w.conf.Secure)
		if expired := w.identity.Check(time.Now()); expired != nil {
			err = expired
		}
		switch {
		case err != nil && ctx.Err() == nil:
			w.conf.Log.Warn("could not ask for a new certificate; will try again", zap.Error(err))
		case renewed:
			w.conf.Log.Info("certificate renewed", zap.Time("until", w.conf.Secure.Ends()))
		}
	}
}
