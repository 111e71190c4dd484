package launch

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os/exec"
	"regexp"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/yamux"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
)

// With --hosts, the first rank needs exactly one ssh connection to each host, and no open port of its own. That works
// from a laptop behind NAT, through jump hosts, and where the server forbids port forwarding:
//
//  1. The first rank runs remoteScript on the host. The script reports the host's platform, and whether the host
//     already has a copy of this program.
//  2. If there is no copy, the first rank sends one through standard input (install.go). The script then starts
//     the program as an agent (agent.go).
//  3. The agent multiplexes its link and its worker's connections to the coordinator over standard input and output.
//     It exits when those streams close, so nothing outlives the first rank. Workers connect to each other directly.

// AgentFlag is the hidden flag of `lockstep run` that calls RunAgent.
const AgentFlag = "ssh-agent"

// Shell startup files may print anything, so the remote script and the agent each mark the start of their output with
// one of these words.
const (
	scriptGreeting = "lockstep-script"
	agentGreeting  = "lockstep-agent"
)

const (
	// greetingTimeout limits how long we wait for the first line of the script that ssh runs on a host. The same limit
	// then applies to the first line of the lockstep process that the script starts.
	greetingTimeout = time.Minute
	// The pause before the next connection to a host doubles from minSSHPause to maxSSHPause.
	minSSHPause = time.Second
	maxSSHPause = 15 * time.Second
	// sshExitGrace is how long ssh may take to exit once its input is closed. The agent needs this time to remove its
	// files.
	sshExitGrace = 10 * time.Second
)

// errAgentFailed means that ssh works, but the program does not start on the host. Trying again would not help.
var errAgentFailed = errors.New("lockstep did not start on this host")

// errNoScript means that remoteScript has not answered. The caller finds the reason in the exit code and the output of
// ssh.
var errNoScript = errors.New("the host needs a POSIX shell")

// errLoginDenied means that ssh has reached the host, but could not log in. The caller must not try again, because many
// sites ban a user or an address after a few failed logins.
var errLoginDenied = errors.New("ssh could not log in")

// startHosts starts a member on each machine of --hosts. It reconnects to lost machines until the launch ends or ctx is
// cancelled.
func (f *first) startHosts(ctx context.Context) {
	installer, err := newInstaller(f.Program, f.Log, f.roster.noteCopying)
	if err != nil {
		f.abort(err)
		return
	}

	retrying, stopRetrying := context.WithCancel(ctx)
	f.roster.onClose = stopRetrying

	var unreachable, denied atomic.Int64
	for rank, name := range f.Hosts {
		if name == "localhost" {
			f.background.Go(func() { f.runLocalMember(ctx, rank, ownIP(ctx, "")) })
			continue
		}

		host := sshHost{name: name, rank: rank, installer: installer, first: f}
		f.background.Go(func() {
			err := host.keepConnected(ctx, retrying, func(err error) bool {
				// A single unreachable host may just be rebooting, so keep trying. If no host is reachable, the problem
				// is probably on this machine, so fail instead of waiting.
				fatal := errors.Is(err, errAgentFailed) || errors.Is(err, errLoginDenied) || unreachable.Add(1) == int64(len(f.Hosts))
				if fatal {
					f.abort(err)
				}
				return fatal
			})

			// The user's credentials can expire during a long training, which goes on as long as any host is left.
			if err != nil {
				f.log.Printf("warning: giving up on %v", err)
				if denied.Add(1) == int64(len(f.Hosts)) {
					f.abort(errors.New("ssh can no longer log in to any of the hosts; renew your credentials, and run the same command again to continue"))
				}
			}
		})
	}
}

// sshHost is one of the machines of --hosts.
type sshHost struct {
	name      string
	rank      int
	installer *installer
	first     *first
}

// keepConnected connects to the host, and reconnects with backoff until the second context is cancelled. If the very
// first attempt fails, it passes the error to the callback, and stops if the callback returns true.
//
// It also stops if ssh is denied access in a later attempt, and then returns that error.
func (h sshHost) keepConnected(ctx, retrying context.Context, giveUp func(error) bool) error {
	pause, down := minSSHPause, false
	for attempt := 0; ; attempt++ {
		joined, err := h.connect(ctx, retrying)
		if retrying.Err() != nil || !joined && attempt == 0 && giveUp(err) {
			return nil
		}

		switch {
		case joined:
			pause = minSSHPause
		case errors.Is(err, errLoginDenied):
			return err
		case !down:
			h.first.log.Printf("warning: %v", err)
		}
		down = true

		if ctxtime.Sleep(retrying, pause) != nil {
			return nil
		}
		pause = min(2*pause, maxSSHPause)
	}
}

// connect runs ssh once, and serves the agent (the lockstep process on the remote host) until the agent exits. It
// reports whether the agent has started and, if not, returns the reason. Cancelling the second context stops only an
// agent that is still starting. Cancelling the first also stops a running agent.
func (h sshHost) connect(ctx, retrying context.Context) (joined bool, err error) {
	// Run ssh in its own process group, because Ctrl-C must not cut the connection before the worker has handed over
	// its state. Outside the foreground group, a password prompt would hang. BatchMode makes ssh fail instead.
	cmd := exec.Command("ssh", "-T", "-o", "BatchMode=yes", "-o", "ServerAliveInterval=15", "--", h.name, "sh -c '"+h.installer.script+"'")
	cmd.SysProcAttr = childAttributes(true)
	stderr := &hostLog{host: h.name, log: h.first.log}
	// An ssh ControlMaster process can keep standard error open after ssh exits, so limit the wait for it.
	cmd.Stderr, cmd.WaitDelay = stderr, time.Second
	in, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	if err := errors.Join(inErr, outErr); err != nil {
		return false, err
	}

	runtime.LockOSThread() // Lock the OS thread, because on Linux ssh gets SIGTERM when the thread that started it exits.
	defer runtime.UnlockOSThread()
	if err := cmd.Start(); err != nil {
		return false, fmt.Errorf("--hosts needs the program ssh: %w", err)
	}
	kill := func() { _ = cmd.Process.Kill() } // Ignore the error, because ssh may already have exited.
	defer context.AfterFunc(ctx, func() { time.AfterFunc(sshExitGrace, kill) })()

	reader := bufio.NewReader(out)
	spareAgent := context.AfterFunc(retrying, kill)
	err = h.startAgent(retrying, remoteShell{in, reader, kill})
	spareAgent()
	if err == nil {
		stderr.passOn()
		joined = h.serve(ctx, pipes{reader, in, out})
	}

	_ = in.Close() // The agent stops when its input ends.
	defer time.AfterFunc(sshExitGrace, kill).Stop()
	_ = cmd.Wait() // Ignore the error, because we examine the exit code and the standard error of ssh below.
	if joined {
		return true, nil
	}

	// ssh exits with 255 if the connection has failed, and otherwise with the exit code of the script.
	switch code := cmd.ProcessState.ExitCode(); {
	case code > 0 && code != 255:
		return false, fmt.Errorf("%s: %w: %s\n  %v", h.name, errAgentFailed, stderr.text(), err)
	case errors.Is(err, errNoScript) && isDenial(stderr.text()):
		return false, fmt.Errorf("%s: %w: %s\n  `ssh %[1]s true` must work without asking for a password or about the host's key", h.name, errLoginDenied, stderr.text())
	case errors.Is(err, errCopyInterrupted):
		return false, fmt.Errorf("%s: %w: %s\n  check the connection to the host, and that its home directory responds", h.name, errCopyInterrupted, stderr.text())
	}
	return false, fmt.Errorf("cannot reach %s: %s\n  correct the name or remove it from --hosts; `ssh %[1]s true` must work without asking for a password or about the host's key", h.name, stderr.text())
}

// isDenial reports whether the standard error of ssh says that the host has rejected the user's key, or ssh the host's
// key. OpenSSH has one exit code for all of its failures, so only its messages tell them apart. It never translates them.
func isDenial(stderr string) bool {
	return regexp.MustCompile(`Permission denied \(|Too many authentication failures|Host key verification failed`).MatchString(stderr)
}

// startAgent tells remoteScript which copy of the program to run, sends a copy if necessary, and waits for the agent's
// greeting. The text of a returned error is advice on what the user should check.
func (h sshHost) startAgent(ctx context.Context, script remoteShell) error {
	facts, err := awaitGreeting(script.out, scriptGreeting, script.kill)
	if err != nil || len(facts) < 3 {
		return errNoScript
	}

	action := "cached"
	advice := "the host needs a home directory in which programs may be executed, and lockstep must be built with CGO_ENABLED=0 unless the host has the same C library"
	if platform := platformOf(facts[0], facts[1]); platform != runtime.GOOS+"/"+runtime.GOARCH {
		action = "installed"
		advice = fmt.Sprintf("this lockstep executable is built for %s/%s, so install the same release for %s on the host, in the PATH of `ssh %s lockstep version`", runtime.GOOS, runtime.GOARCH, platform, h.name)
	} else if !hasProgram(facts) {
		if err := h.installer.install(ctx, h.rank, facts[2], script); err != nil {
			return fmt.Errorf("%w; the host needs gzip, and a home directory that has free disk space and in which programs may be executed", err)
		}
	}

	if _, err = fmt.Fprintln(script.in, action); err == nil {
		_, err = awaitGreeting(script.out, agentGreeting, script.kill)
	}
	if err != nil {
		return errors.New(advice)
	}
	return nil
}

// awaitGreeting skips lines until one begins with the given greeting, and returns the remaining words of that line. It
// calls kill if the greeting does not arrive within greetingTimeout.
func awaitGreeting(out *bufio.Reader, greeting string, kill func()) ([]string, error) {
	defer time.AfterFunc(greetingTimeout, kill).Stop()
	for {
		// ReadLine returns a long line in pieces, so that endless output cannot fill the memory.
		line, _, err := out.ReadLine()
		if err != nil {
			return nil, err
		}
		if words := strings.Fields(string(line)); len(words) > 0 && words[0] == greeting {
			return words[1:], nil
		}
	}
}

// platformOf translates the output of uname to GOOS/GOARCH.
func platformOf(system, machine string) string {
	return strings.NewReplacer("Linux", "linux", "Darwin", "darwin", "x86_64", "amd64", "aarch64", "arm64").Replace(system + "/" + machine)
}

// serve handles the multiplexed streams of a running agent. The first stream is the agent's link to the first rank. All
// later streams come from its worker, and are forwarded to the coordinator.
func (h sshHost) serve(ctx context.Context, conn io.ReadWriteCloser) (joined bool) {
	session, err := yamux.Server(conn, multiplexing())
	if err != nil {
		return false
	}
	var forwarding sync.WaitGroup
	defer forwarding.Wait()
	defer session.Close()
	defer context.AfterFunc(ctx, func() { _ = session.Close() })()

	stream, err := session.Accept()
	if err != nil {
		return false
	}
	forwarding.Go(func() { forward(session, func() (net.Conn, error) { return net.Dial("tcp", h.first.cluster.Address) }) })

	// Closing a yamux stream closes only its writing side, so make the link close the whole session instead.
	return h.first.roster.admit(newLink(pipes{stream, stream, session}), h.rank)
}
