package launch

import (
	"bufio"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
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
//  2. If there is no copy, the first rank sends one through standard input. The script then starts the program as
//     an agent (agent.go).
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

// remoteScript is the shell script that installs this program in a host's cache, if necessary, and starts it as an
// agent. It also removes cached copies that have been unused for a month. The two format arguments are the program's
// digest and size.
//
// The user's login shell parses the script first, and may be csh or fish. The script must therefore be a single line
// without single quotes, backslashes or exclamation marks.
const remoteScript = `dir=${XDG_CACHE_HOME:-$HOME/.cache}/lockstep/programs; program=$dir/lockstep-%[1]s; ` +
	`echo; echo ` + scriptGreeting + ` $(uname -s -m) $(test -x "$program" && echo cached); read action; ` +
	`case $action in ` +
	`installed) program=lockstep;; ` +
	`cached) touch -c "$program" 2>/dev/null;; ` +
	`copy) mkdir -p "$dir" && partial=$(mktemp "$program.XXXXXX") || exit; ` +
	`find "$dir" -type f -mtime +30 -exec rm -f {} +; ` +
	`head -c %[2]d >"$partial" && test $(wc -c <"$partial") -eq %[2]d && chmod 700 "$partial" && mv -f "$partial" "$program" || { rm -f "$partial"; exit 1; };; ` +
	`*) exit 1;; esac; ` +
	`exec "$program" run --` + AgentFlag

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
var errAgentFailed = errors.New("lockstep did not start there")

// startHosts starts a member on each machine of --hosts. It reconnects to lost machines until the launch ends or ctx is
// cancelled.
func (f *first) startHosts(ctx context.Context) {
	script, err := scriptFor(f.Program)
	if err != nil {
		f.abort(err)
		return
	}

	retrying, stopRetrying := context.WithCancel(ctx)
	f.roster.onClose = stopRetrying

	var unreachable atomic.Int64
	for rank, name := range f.Hosts {
		if name == "localhost" {
			f.background.Go(func() { f.runLocalMember(ctx, rank, ownIP(ctx, "")) })
			continue
		}

		host := sshHost{name: name, rank: rank, script: script, first: f}
		f.background.Go(func() {
			host.keepConnected(ctx, retrying, func(err error) bool {
				// A single unreachable host may just be rebooting, so keep trying. If no host is reachable, the problem
				// is probably on this machine, so fail instead of waiting.
				fatal := errors.Is(err, errAgentFailed) || unreachable.Add(1) == int64(len(f.Hosts))
				if fatal {
					f.abort(err)
				}
				return fatal
			})
		})
	}
}

// scriptFor returns remoteScript, filled in with the digest and size of the program at path.
func scriptFor(path string) (string, error) {
	program, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer program.Close()

	digest := sha256.New()
	size, err := io.Copy(digest, program)
	return fmt.Sprintf(remoteScript, fmt.Sprintf("%.12x", digest.Sum(nil)), size), err
}

// sshHost is one of the machines of --hosts.
type sshHost struct {
	name   string
	rank   int
	script string
	first  *first
}

// keepConnected connects to the host, and reconnects with backoff until the second context is cancelled. If the very
// first attempt fails, it passes the error to the callback, and stops if the callback returns true.
func (h sshHost) keepConnected(ctx, retrying context.Context, giveUp func(error) bool) {
	pause, down := minSSHPause, false
	for attempt := 0; ; attempt++ {
		joined, err := h.connect(ctx, retrying)
		if retrying.Err() != nil || !joined && attempt == 0 && giveUp(err) {
			return
		}

		switch {
		case joined:
			h.first.log.Printf("warning: lost the connection to %s; the others go on, and it joins again when it answers", h.name)
			pause = minSSHPause
		case !down:
			h.first.log.Printf("warning: %v", err)
		}
		down = true

		if ctxtime.Sleep(retrying, pause) != nil {
			return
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
	cmd := exec.Command("ssh", "-T", "-o", "BatchMode=yes", "-o", "ServerAliveInterval=15", "--", h.name, "sh -c '"+h.script+"'")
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
	err = h.startAgent(in, reader, kill)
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
	if code := cmd.ProcessState.ExitCode(); code > 0 && code != 255 {
		return false, fmt.Errorf("%s: %w: %s\n  %v", h.name, errAgentFailed, stderr.text(), err)
	}
	return false, fmt.Errorf("cannot reach %s: %s\n  correct the name or remove it from --hosts; `ssh %[1]s true` must work without asking for a password or about the host's key", h.name, stderr.text())
}

// startAgent tells remoteScript which copy of the program to run, sends a copy if necessary, and waits for the agent's
// greeting. The text of a returned error is advice on what the user should check.
func (h sshHost) startAgent(in io.Writer, out *bufio.Reader, kill func()) error {
	facts, err := awaitGreeting(out, scriptGreeting, kill)
	if err != nil || len(facts) < 2 {
		return errors.New("the host needs a POSIX shell")
	}

	advice := "the host needs a home in which programs may run, and this program must be built with CGO_ENABLED=0 unless the host has the same C library"
	switch platform := platformOf(facts[0], facts[1]); {
	case platform != runtime.GOOS+"/"+runtime.GOARCH:
		advice = fmt.Sprintf("this program is for %s/%s, so install the same release for %s there, in the PATH of `ssh %s lockstep version`", runtime.GOOS, runtime.GOARCH, platform, h.name)
		_, err = io.WriteString(in, "installed\n")
	case len(facts) > 2:
		_, err = io.WriteString(in, "cached\n")
	default:
		err = h.copyProgram(in)
	}

	if err == nil {
		_, err = awaitGreeting(out, agentGreeting, kill)
	}
	if err != nil {
		return errors.New(advice)
	}
	return nil
}

func (h sshHost) copyProgram(in io.Writer) error {
	program, err := os.Open(h.first.Program)
	if err != nil {
		return err
	}
	defer program.Close()

	_, err = io.Copy(in, io.MultiReader(strings.NewReader("copy\n"), program))
	return err
}

// awaitGreeting skips lines until one begins with the given greeting, and returns the remaining words of that line. It
// calls kill if the greeting does not arrive within greetingTimeout.
func awaitGreeting(out *bufio.Reader, greeting string, kill func()) ([]string, error) {
	defer time.AfterFunc(greetingTimeout, kill).Stop()
	for {
		line, err := out.ReadString('\n')
		if err != nil {
			return nil, err
		}
		if words := strings.Fields(line); len(words) > 0 && words[0] == greeting {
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
