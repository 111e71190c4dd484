package launch

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"log"
	"net"
	"os"
	"os/signal"
	"path/filepath"
	"sync"
	"time"

	"github.com/lockstep-ml/lockstep/internal/connection/connect"
	"github.com/lockstep-ml/lockstep/internal/connection/launchenv"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/pkg/client"
)

const (
	// failureCode is the exit code of the other ranks if the first rank itself fails, as opposed to the user's command.
	failureCode = 1
	// interruptedCode is the exit code of the other ranks if a signal has stopped the first rank. All lockstep commands
	// use this code for an interruption.
	interruptedCode = 130
	// signalCodes is the base of the exit codes of killed processes. As in a shell, a process that is killed by signal
	// N has the exit code 128+N.
	signalCodes = 128
)

// first holds the state of the first rank, which runs the coordinator and the user's command.
type first struct {
	Config
	log     *log.Logger
	state   stateDir
	scratch lockedDir
	roster  *roster
	client  *client.Client
	// shared holds the settings that are the same for all ranks, in the message that tells a rank to start its worker.
	shared  start
	cluster launchenv.Cluster // cluster tells the user's command how to connect to the coordinator.
	access  access

	// background tracks the goroutines that run the coordinator and serve the connections from the other ranks. They
	// keep running after a signal, so that the workers can still hand over their training state. They have a separate
	// context, which is cancelled last.
	background sync.WaitGroup
	// abort stops the launch in the same way as a signal does. Background goroutines call it when they fail.
	abort func(error)
}

// aborted is the cause with which the launch's context is cancelled when a background goroutine fails (see
// first.abort). It holds that goroutine's error.
type aborted struct{ error }

// Unwrap returns client.ErrDetached, which makes runCommand stop the user's command with SIGTERM. Otherwise runCommand
// would assume that the user has pressed Ctrl-C.
func (aborted) Unwrap() error { return client.ErrDetached }

// runFirst implements [Run] for the first rank.
func runFirst(signaled context.Context, c Config) (code int, err error) {
	f := &first{Config: c, log: newLog(c.Log)}
	if f.scratch, err = openScratch(); err != nil {
		return 0, err
	}
	defer f.scratch.remove()
	if err := c.awaitPredecessors(signaled); err != nil {
		return 0, err
	}
	f.removeDataCopies() // This comes first, because the disk may be too full for a new folder.
	if f.state, err = c.newState(); err != nil {
		return 0, err
	}

	ctx, cancel := context.WithCancelCause(signaled)
	defer cancel(nil)
	f.abort = func(err error) { cancel(aborted{err}) }
	serving, stopServing := context.WithCancel(context.WithoutCancel(ctx))
	defer stopServing()

	if err = f.form(serving); err == nil {
		defer f.client.Close()
		code, err = f.work(ctx, signaled)
	}
	// The command has run only if the workers became ready.
	succeeded := code == 0 && err == nil && ctx.Err() == nil
	keep := f.cluster.Workers > 0 && f.hasWorkToContinue(serving, succeeded)
	if failure, ok := context.Cause(ctx).(aborted); ok {
		err = failure.error
	}

	if f.roster != nil {
		ending := end{Code: code}
		if signaled.Err() != nil {
			ending = end{Code: interruptedCode}
		} else if err != nil {
			ending.Code = failureCode
		}
		f.dismiss(serving, ending, keep)
		f.recordProgress(serving)
	}
	stopServing()
	f.background.Wait()

	_ = os.RemoveAll(f.access.dir) // Ignore the error: only this user can read the folder.
	f.closeState(keep, succeeded)
	removeAbandonedScratch() // The state folders that have just been deleted no longer protect any checkpoints.
	return code, err
}

// form sets up the temporary cluster. It starts the coordinator. It then either starts a process on each host over ssh,
// or lets the other ranks connect. Everything that it starts runs until ctx is cancelled.
func (f *first) form(ctx context.Context) (err error) {
	host, listenHost, port := f.chooseAddress(ctx)
	f.shared = start{Cluster: filepath.Base(f.state.path), Secret: cmp.Or(f.Secret, rand.Text()), CoordinatorPort: port + 1, Settings: portableSettings()}
	f.roster = &roster{threads: f.Threads, ranks: max(f.Task.Ranks, len(f.Hosts)), launch: f.launchID(), members: map[int]*enrolled{}}
	if port != 0 {
		f.roster.firstPort = port + 2
	} else if f.shared.CoordinatorPort, err = freePort(listenHost); err != nil {
		return err
	}

	security, err := certify(f.scratch.path, f.shared.Secret, host)
	if err != nil {
		return err
	}
	f.cluster = launchenv.Cluster{Address: hostPort(loopback, f.shared.CoordinatorPort), CA: security.CA, Cert: security.Cert, Key: security.Key}
	if listenHost != "" {
		f.cluster.Address = hostPort(listenHost, f.shared.CoordinatorPort)
	}

	listen, advertise := hostPort(listenHost, f.shared.CoordinatorPort), hostPort(host, f.shared.CoordinatorPort)
	if err := errors.Join(f.prepareRepetition(), f.grantAccess(advertise)); err != nil {
		return err
	}
	f.background.Go(func() {
		if err := f.runCoordinator(ctx, listen, security); err != nil {
			f.abort(err)
		}
	})

	switch {
	case len(f.Hosts) > 0:
		f.startHosts(ctx)
	case f.Task.Ranks > 1:
		err = f.invite(ctx, host, hostPort(listenHost, port), security)
		fallthrough
	default:
		ip := loopback
		if listenHost == "" {
			ip = ownIP(ctx, host)
		}
		f.background.Go(func() { f.runLocalMember(ctx, 0, ip) })
	}
	if err != nil {
		return err
	}

	f.client, err = client.New(client.Config{Coordinators: []string{f.cluster.Address}, Security: security, Patience: time.Second})
	return err
}

// chooseAddress returns the host that other ranks connect to, the host to listen on, and the first port to use. The
// listen host is normally "", which means all interfaces. It is a loopback address if no other machine needs to connect
// directly.
func (f *first) chooseAddress(ctx context.Context) (host, listenHost string, port int) {
	host, port, _ = f.firstAddress() // Ignore the error, because Validate has already checked the address.
	switch {
	case host == "" && f.Task.OneMachine:
		return loopback, loopback, port
	case host == "":
		return ownIP(ctx, f.Task.Neighbor), "", port
	case isLoopback(host):
		return host, host, port
	}
	return host, "", port
}

// invite accepts connections from the other ranks until the launch ends. Unless the user has provided the secret, it
// also writes an invitation file to the shared folder, from which those ranks learn the address and the secret.
func (f *first) invite(ctx context.Context, host, listen string, security secure.Config) error {
	config, err := secure.ServerTLS(security, listen)
	if err != nil {
		return err
	}
	listener, err := tls.Listen("tcp", listen, config)
	if err != nil {
		return fmt.Errorf("%w; choose other ports with --first-port", err)
	}
	f.roster.onClose = func() { _ = listener.Close() }

	f.background.Go(func() {
		for {
			conn, err := listener.Accept()
			if errors.Is(err, net.ErrClosed) {
				return
			} else if err != nil {
				time.Sleep(pollInterval) // The process is probably out of file descriptors, so wait before trying again.
				continue
			}
			f.background.Go(func() {
				defer context.AfterFunc(ctx, func() { _ = conn.Close() })()

				// Anybody can connect to this port. Drop connections that do not promptly complete the TLS handshake,
				// which requires a certificate derived from the launch's secret.
				greeting, cancel := context.WithTimeout(ctx, dialTimeout)
				defer cancel()
				if conn.(*tls.Conn).HandshakeContext(greeting) != nil {
					_ = conn.Close()
					return
				}
				f.roster.admit(newLink(conn), -1)
			})
		}
	})
	if f.Secret != "" {
		return nil
	}

	path := f.invitationPath()
	f.roster.onClose = func() {
		_ = os.Remove(path) // Ignore the error. A stale invitation only makes the next launch retry its first connection.
		_ = listener.Close()
	}
	invited := invitation{hostPort(host, listener.Addr().(*net.TCPAddr).Port), f.shared.Secret}
	// Keep a copy, by which the launch that deletes this state folder recognizes the file (see removeInvitation).
	if err := invited.publish(filepath.Join(f.state.path, invitationCopy)); err != nil {
		return err
	}
	return invited.publish(path)
}

// runLocalMember runs a member, the part of a rank that starts and stops its worker, inside this process. An in-memory
// pipe connects it to the first rank's list of members, in place of a network connection.
func (f *first) runLocalMember(ctx context.Context, rank int, ip string) {
	m, err := newMember(f.Program, rank, f.Task.Host, f.Log)
	if err != nil {
		f.abort(err)
		return
	}
	defer m.scratch.remove()
	m.stateDir = f.Dir
	m.ip, m.coordinatorAt = ip, func(int) string { return f.cluster.Address }

	near, far := net.Pipe()
	defer context.AfterFunc(ctx, func() { _ = near.Close() })()
	f.background.Go(func() { f.roster.admit(newLink(near), rank) })
	if _, err := m.serve(ctx, newLink(far)); err != nil && ctx.Err() == nil {
		f.abort(err)
	}
}

// work waits for the workers, runs the user's command, and saves the models that the command has left on the cluster. A
// signal cancels both of the given contexts, while a failure in a background goroutine cancels only the first.
func (f *first) work(ctx, signaled context.Context) (code int, err error) {
	if err := f.gather(ctx); err != nil {
		return 0, err
	}
	variables, err := f.cluster.Publish(f.scratch.path)
	if err != nil {
		return 0, err
	}
	f.log.Print(f.access.advice())

	watching, stopWatching := context.WithCancel(ctx)
	defer stopWatching()
	f.background.Go(func() { f.abortIfStuck(watching) })

	// After a signal, a scheduler such as Slurm soon kills the job. Stop the workers immediately instead of waiting for
	// the command to exit.
	defer context.AfterFunc(signaled, func() { f.roster.close(end{Code: interruptedCode}) })()
	code, err = runCommand(ctx, f.Command, variables)

	// A script may handle the signal and exit with 0 or 1. Kubernetes would then end the Job instead of replacing the
	// pod, so report the interruption instead.
	if f.Task.Restarts && signaled.Err() != nil && code < signalCodes {
		code = interruptedCode
	}
	if code != 0 || err != nil {
		return code, err
	}

	// A busy coordinator may be slow to answer. If it fails, ctx ends.
	patient, err := client.New(client.Config{Coordinators: []string{f.cluster.Address}, Security: f.cluster.Security(), Patience: connect.Unlimited})
	if err != nil {
		return 0, err
	}
	defer patient.Close()
	return 0, f.saveModels(ctx, patient)
}

// dismiss tells all ranks that `lockstep run` is ending, and waits until their workers have stopped. The workers first
// hand over their training state to the coordinator, which takes as long as uploading the model. If the coordinator's
// data will not be kept for a later run, dismiss waits no longer than reportAfter. Ctrl-C also ends the wait.
func (f *first) dismiss(ctx context.Context, ending end, keep bool) {
	f.roster.close(ending)

	ctx, stop := signal.NotifyContext(ctx, os.Interrupt)
	defer stop()
	_ = poll(ctx, func(waited time.Duration) bool {
		return len(f.roster.present()) == 0 || !keep && waited > reportAfter
	}, func() {
		f.log.Print("the workers are finishing their step and handing over their state; Ctrl-C stops them at once")
	})
}
