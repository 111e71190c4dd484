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

	"github.com/lockstep-ml/lockstep/internal/app/launch/launchenv"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/pkg/client"
)

const (
	// failureCode is the exit code of the members if the first rank has failed before its command gave one.
	failureCode = 1
	// interruptedCode is the exit code of the members if a signal has stopped the first rank, as for all commands.
	interruptedCode = 130
	// signalCodes is added to the number of a signal to give the exit code of a process that the signal has ended.
	signalCodes = 128
)

// first is the state of the first rank.
type first struct {
	Config
	log     *log.Logger
	state   lockedDir
	scratch lockedDir
	roster  *roster
	client  *client.Client
	shared  start             // the part of the message start that is equal for all members
	cluster launchenv.Cluster // what the command learns
	earlier []string          // the ids of the jobs of earlier launches

	// background has the coordinator and everything that serves links. They outlast a signal, so that the workers can
	// hand over their state, and end only when their context does.
	background sync.WaitGroup
	// abort interrupts the launch, as a signal does, because of a failure in the background.
	abort func(error)
}

// aborted is the cause of a context that first.abort has ended.
type aborted struct{ error }

// Unwrap makes the command get SIGTERM, and not the Ctrl-C that nobody has pressed.
func (aborted) Unwrap() error { return client.ErrDetached }

// runFirst is Run for the first rank.
func runFirst(signaled context.Context, c Config) (code int, err error) {
	f := &first{Config: c, log: newLog(c.Log)}
	if f.scratch, err = openScratch(); err != nil {
		return 0, err
	}
	defer f.scratch.remove()
	if err := c.awaitPredecessor(signaled); err != nil {
		return 0, err
	}
	if f.state, err = c.openState(); err != nil {
		return 0, err
	}

	ctx, cancel := context.WithCancelCause(signaled)
	defer cancel(nil)
	f.abort = func(err error) { cancel(aborted{err}) }
	serving, stopServing := context.WithCancel(context.WithoutCancel(ctx))
	defer stopServing()

	// Unless the coordinator says otherwise, a state from an earlier launch has work that must not be lost.
	_, missing := os.Stat(filepath.Join(f.state.path, coordinatorDir))
	keep := missing == nil
	if err = f.form(serving); err == nil {
		defer f.client.Close()
		code, err = f.work(ctx, signaled)
	}
	if f.cluster.Workers > 0 { // the command has run
		keep = f.hasWorkToContinue(serving, code == 0 && err == nil && ctx.Err() == nil)
	}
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
	}
	stopServing()
	f.background.Wait()

	if keep {
		f.state.release()
		f.log.Printf("%s keeps the state, from which the same command continues; delete it to start from the beginning", f.state.path)
	} else if err := f.state.remove(); err != nil {
		f.log.Printf("warning: could not remove the state of the cluster: %v", err)
	}
	return code, err
}

// form starts the coordinator, and invites or starts the members. They all run until ctx ends.
func (f *first) form(ctx context.Context) (err error) {
	host, listenHost, port := f.chooseAddress(ctx)
	f.shared = start{Secret: cmp.Or(f.Secret, rand.Text()), CoordinatorPort: port + 1, Settings: portableSettings()}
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

	f.background.Go(func() {
		listen, advertise := hostPort(listenHost, f.shared.CoordinatorPort), hostPort(host, f.shared.CoordinatorPort)
		if err := f.runCoordinator(ctx, coordinatorSettings{f.state.path, listen, advertise, security}); err != nil {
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

// chooseAddress returns the host at which others reach this rank, the host on which it listens, and its first port.
// It listens on all addresses, which is the empty host, unless no other machine needs to connect directly.
func (f *first) chooseAddress(ctx context.Context) (host, listenHost string, port int) {
	host, port, _ = f.firstAddress() // Validate has checked it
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

// invite accepts the links of other ranks until ctx ends, and tells those ranks about it in the shared folder.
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
				time.Sleep(pollInterval) // the process is out of file descriptors
				continue
			}
			f.background.Go(func() {
				defer context.AfterFunc(ctx, func() { _ = conn.Close() })()

				// Anybody can connect, so only those who know the secret may keep their connection.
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
		_ = os.Remove(path) // a stale invitation only costs the next launch an attempt
		_ = listener.Close()
	}
	return invitation{hostPort(host, listener.Addr().(*net.TCPAddr).Port), f.shared.Secret}.publish(path)
}

// runLocalMember runs a member inside this process, with a link in memory.
func (f *first) runLocalMember(ctx context.Context, rank int, ip string) {
	m, err := newMember(f.Program, rank, f.Task.Host, f.Log)
	if err != nil {
		f.abort(err)
		return
	}
	defer m.scratch.remove()
	m.ip, m.coordinatorAt = ip, func(int) string { return f.cluster.Address }

	near, far := net.Pipe()
	defer context.AfterFunc(ctx, func() { _ = near.Close() })()
	f.background.Go(func() { f.roster.admit(newLink(near), rank) })
	if _, err := m.serve(ctx, newLink(far)); err != nil && ctx.Err() == nil {
		f.abort(err)
	}
}

// work waits for the workers, and runs the command. A signal ends both contexts, and a failure ends only ctx.
func (f *first) work(ctx, signaled context.Context) (code int, err error) {
	if err := f.gather(ctx); err != nil {
		return 0, err
	}
	variables, err := f.cluster.Publish(f.scratch.path)
	if err != nil {
		return 0, err
	}

	watching, stopWatching := context.WithCancel(ctx)
	defer stopWatching()
	f.background.Go(func() { f.abortIfStuck(watching) })

	// After a signal the scheduler leaves little time, so the workers must not wait for the command to exit.
	defer context.AfterFunc(signaled, func() { f.roster.close(end{Code: interruptedCode}) })()
	code, err = runCommand(ctx, f.Command, variables)

	// A script may handle the signal and exit with 0 or 1. Kubernetes would then end the Job instead of replacing the pod.
	if f.Task.Restarts && signaled.Err() != nil && code < signalCodes {
		code = interruptedCode
	}
	if code != 0 || err != nil {
		return code, err
	}
	return 0, f.saveModels(ctx)
}

// dismiss ends the members, and waits until their workers have stopped. If the state is kept, they first hand over
// theirs, which takes as long as an upload of the model. Another Ctrl-C cuts that short.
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
