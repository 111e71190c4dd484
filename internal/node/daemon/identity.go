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

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/internal/storage/filelock"
	"github.com/lockstep-ml/lockstep/internal/transport/join"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
)

// This file implements how a worker obtains its TLS certificate with a join token, and how it renews the certificate.

const (
	// renewEvery is how often a worker checks with the cluster whether its certificate needs to be renewed.
	renewEvery = time.Hour
	// identityCheckTimeout limits the certificate check with the cluster at startup. If the check times out, the worker
	// starts anyway.
	identityCheckTimeout = 3 * time.Second
	// joinLogInterval is how often a worker repeats the log message that it cannot join the cluster yet.
	joinLogInterval = 30 * time.Second
	// workerPort is the port that a worker tries first when it chooses its own listen address.
	workerPort = "7500"
)

func readToken(value string) (join.Token, error) {
	token, err := join.ReadToken(value)
	if err != nil {
		err = usererr.Usage(fmt.Errorf("--token: %w", err))
	}
	return token, err
}

// tokenFiles returns the file that may contain the node's join token. That is the file given by --token, or else the
// configuration file. Jobs must not be allowed to read it, because a job's owner could use the token to join the
// cluster as a worker.
func tokenFiles(flags *pflag.FlagSet) []string {
	token, _ := flags.GetString("token")
	file, _ := flags.GetString("config") // Ignore the error: another program may embed this command without a --config flag.
	if _, err := os.Stat(token); err == nil {
		file = token
	}
	if token == "" || file == "" {
		return nil
	}
	return []string{file}
}

// otherKind returns the error for using a worker's token to join as a user, or the other way around.
func otherKind(t join.Token) error {
	command := "lockstep token create"
	if t.Worker {
		command += " --user NAME"
	}
	return usererr.Usage(fmt.Errorf("%v is for a %s, not for a %s: ask an administrator to create the right kind of token with `%s`",
		t, join.Kind(t.Worker), join.Kind(!t.Worker), command))
}

// setUpIdentity sets up a worker that has a join token or has joined before. It obtains or loads the worker's
// certificate, fills in the worker's name and the coordinator addresses, and opens the worker's port. It does not join
// if TLS is configured by flags.
func (w *workerNode) setUpIdentity(ctx context.Context, flags *pflag.FlagSet, log *zap.Logger) (err error) {
	conf := &w.conf
	// The default id is the host name, which may be empty or not valid UTF-8.
	conf.ID = strings.ToValidUTF8(conf.ID, "-")
	if conf.ID == "" && !flags.Changed("id") {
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
		return nil // worker.Run reports the missing data directory.
	}
	// A worker with neither a token nor a saved identity does not join.
	w.identity, err = join.Load(join.NodeDir(conf.DataDir))
	if w.token == "" && (w.identity == nil || err != nil) {
		return err
	}
	// Ignore the default value of --coordinators if the saved identity already has the cluster's addresses.
	var given []string
	if flags.Changed("coordinators") || w.identity == nil {
		given = conf.Coordinators
	}
	if err := w.identify(ctx, given, log); err != nil {
		return err
	}
	r := w.identity.Record()
	if flags.Changed("id") && !strings.HasPrefix(r.Name, join.WorkerName(conf.ID)) {
		log.Warn("--id is ignored, because this worker has already joined under another name. "+
			"To rename it, delete the subfolder \"identity\" of --data-dir, and join again with a token", zap.String("name", r.Name))
	}
	conf.ID, conf.Secure, conf.Coordinators = r.Name, w.identity.Security(conf.Secure), slices.Concat(unknown(r, given), r.Coordinators)
	// Save changes to the list of coordinators, so that the worker finds the cluster again after a restart.
	conf.Learn = func(members []string) []string {
		all, err := w.identity.Learn(members)
		if err != nil {
			log.Warn("could not save the addresses of the coordinators", zap.Error(err))
		}
		return all
	}
	return w.listen(ctx, flags.Changed("listen"))
}

// unknown returns the given addresses, without those that this node's saved record of its cluster lists as
// coordinators.
func unknown(r join.Record, addresses []string) []string {
	return slices.DeleteFunc(slices.Clone(addresses), func(a string) bool { return slices.Contains(r.Coordinators, a) })
}

// identify makes sure that the worker has an identity (a name and a certificate) that the cluster accepts. It keeps the
// saved identity if possible. It joins with the token only if there is no working identity, or if the token is new and
// belongs to a different cluster.
func (w *workerNode) identify(ctx context.Context, given []string, log *zap.Logger) error {
	lock, err := LockWorker(w.conf.DataDir)
	if err != nil {
		return err
	}
	defer lock.Close()
	r := join.Request{Dir: join.NodeDir(w.conf.DataDir), Coordinators: given, Name: join.WorkerName(w.conf.ID), Way: w.conf.Secure}
	noToken, mayWait := errors.New("no token"), false
	if w.token != "" {
		r.Token, noToken = readToken(w.token)
		if noToken == nil && !r.Token.Worker {
			return otherKind(r.Token)
		}
	}
	// Try the saved identity first, unless the token is a new one for a different cluster.
	if id := w.identity; id != nil && (noToken != nil || r.Token.ID == id.Record().TokenID || id.Security(r.Way).Trusts(r.Token.Authority)) {
		id.SetSpareToken(r.Token.ID)
		err := id.Check(time.Now())
		// If the certificate is merely out of date, join again with the same key, so that the worker keeps its name. A
		// worker that the cluster has revoked needs a new key.
		r.KeepKey = err != nil
		if err == nil {
			err = checkIdentity(ctx, id, r.Way, given)
		}
		switch {
		// A different cluster responds at the saved addresses. Try to join it with the token, and keep waiting for the
		// former cluster if that fails.
		case errors.Is(err, join.ErrOtherCluster) && noToken == nil:
			r.KeepKey, mayWait = true, true
		// An unreachable cluster does not invalidate the identity, so the worker starts with it.
		case err == nil || errors.Is(err, join.ErrUnreachable):
			return nil
		case noToken != nil:
			return err
		}
		log.Warn("the worker's saved identity cannot be used, so it joins the cluster again", zap.Error(err))
		r.Coordinators = slices.Concat(unknown(id.Record(), given), id.Record().Coordinators)
	} else if noToken != nil {
		return noToken
	}
	r.Retry = retrying(w.patience, func(err error) { log.Warn("cannot join yet; will keep trying", zap.Error(err)) })
	joined, err := join.Join(ctx, r)
	if err != nil && mayWait {
		log.Warn("cannot join, because the coordinator's address now belongs to a different cluster. "+
			"This worker keeps waiting until its own cluster returns or is restored from a backup", zap.Error(err))
		return nil
	} else if err != nil {
		return err
	}
	w.identity = joined
	log.Info("joined the cluster", zap.String("name", w.identity.Record().Name), zap.Strings("coordinators", w.identity.Record().Coordinators))
	return secure.ForgetRevocations(w.conf.DataDir)
}

// LockWorker locks a data directory, so that no worker can start in it until the returned lock is closed.
func LockWorker(dataDir string) (io.Closer, error) {
	if err := os.MkdirAll(dataDir, 0o700); err != nil {
		return nil, fmt.Errorf("--data-dir: %w", err)
	}
	path := filepath.Join(dataDir, "lock")
	lock, err := filelock.TryLock(path)
	if errors.Is(err, filelock.ErrLocked) {
		return nil, fmt.Errorf("a worker is running with the data directory %s (%s). "+
			"Stop it first, or give another --data-dir, because workers cannot share one", dataDir, filelock.Holder(path, "its machine is not known"))
	} else if err != nil {
		return nil, fmt.Errorf("--data-dir %s: %w", dataDir, err)
	}
	filelock.SetHolder(path, "a starting worker")
	return lock, nil
}

// checkIdentity checks that the cluster still accepts an identity. It normally contacts the coordinators that are saved
// with the identity. If the user has given any new address, it contacts the user's addresses instead. Every error that
// may be temporary is reported as join.ErrUnreachable.
func checkIdentity(ctx context.Context, id *join.Identity, way secure.Config, given []string) error {
	ctx, cancel := context.WithTimeout(ctx, identityCheckTimeout)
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

// retrying returns a retry policy for join.Request.Retry, which gives up after the given time. If that time is 0, the
// policy retries forever, and periodically passes the current error to the callback.
func retrying(patience time.Duration, report func(error)) func(error) bool {
	began, reportedAt := time.Now(), time.Time{}
	return func(err error) bool {
		if patience > 0 {
			return time.Since(began) < patience
		}
		if time.Since(reportedAt) >= joinLogInterval {
			reportedAt = time.Now()
			report(err)
		}
		return true
	}
}

// listen opens the worker's listening socket, and chooses the listen and advertise addresses if the user has not set
// them. The boolean argument is true if the user set --listen.
func (w *workerNode) listen(ctx context.Context, given bool) (err error) {
	conf, own := &w.conf, join.OwnAddress(ctx, w.conf.Coordinators)
	// List the addresses to try, in order: the default port, and then any free port.
	choices := []string{net.JoinHostPort(own.String(), workerPort), net.JoinHostPort(own.String(), "0")}
	switch _, port, noPort := net.SplitHostPort(conf.Advertise); {
	case given:
		choices = []string{conf.Listen}
	case noPort == nil:
		choices = []string{":" + port}
	case own.IsLoopback():
		// The cluster is on this machine, where the workers of `lockstep up` need the default port. Pick a free port
		// instead.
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
	// Other nodes cannot connect to a wildcard address, so advertise the address from which this machine reaches the
	// coordinators.
	if host, _, _ := net.SplitHostPort(conf.Listen); conf.Advertise == "" && join.Unspecified(host) {
		_, port, _ := net.SplitHostPort(conf.Listener.Addr().String())
		conf.Advertise = net.JoinHostPort(own.String(), port)
	}
	return nil
}

// keepRenewed periodically renews the certificate of a worker that joined with a token, until ctx is done. A renewal
// does not interrupt open connections.
func (w *workerNode) keepRenewed(ctx context.Context) {
	for w.identity != nil && ctxtime.Sleep(ctx, cmp.Or(w.interval, renewEvery)) == nil {
		if token, err := join.ReadToken(w.token); err == nil { // Read the token again, because its file may have changed.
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
