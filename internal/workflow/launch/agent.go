package launch

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/signal"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/yamux"
)

// RunAgent runs one worker on a remote machine of `lockstep run --hosts`. The first rank, which is the process that
// runs the coordinator and the user's command, starts this agent over ssh and talks to it through standard input and
// output. RunAgent returns once `lockstep run` has ended, or the first rank has stopped answering.
func RunAgent(ctx context.Context, program string, log io.Writer) error {
	// Survive the loss of the ssh connection, because we still have to stop the worker and remove its files.
	signal.Ignore(syscall.SIGPIPE)
	host, _ := os.Hostname() // Ignore the error. Without a host name, the first rank generates a name for the worker.
	m, err := newMember(program, 0, host, log)
	if err != nil {
		return err
	}
	defer m.scratch.remove()

	var touching sync.WaitGroup
	defer touching.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	touching.Go(func() { keepCached(ctx, program) })

	// The worker connects to this local port instead of the coordinator. We forward its connections through ssh.
	listener, err := net.Listen("tcp", hostPort(loopback, 0))
	if err != nil {
		return err
	}
	var forwarding sync.WaitGroup
	defer forwarding.Wait()
	defer listener.Close()
	m.ip, m.coordinatorAt = sshServerIP(ctx), func(int) string { return listener.Addr().String() }

	// Closing the yamux session requires interrupting a pending read, and closing os.Stdin does not do that. The
	// session therefore reads from a pipe, which is fed from os.Stdin.
	in, copied := io.Pipe()
	go func() {
		_, err := io.Copy(copied, os.Stdin)
		copied.CloseWithError(err)
	}()

	fmt.Printf("\n%s\n", agentGreeting)
	session, err := yamux.Client(pipes{in, os.Stdout, in}, multiplexing())
	if err != nil {
		return err
	}
	defer session.Close()
	stream, err := session.Open()
	if err != nil {
		return err
	}
	forwarding.Go(func() { forward(listener, session.Open) })

	_, err = m.serve(ctx, newLink(pipes{stream, stream, session}))
	if errors.Is(err, errLinkLost) {
		return nil // The ssh connection is gone, so nobody would see an error.
	}
	return err
}

// sshServerIP returns the IP address at which the ssh client has reached this machine. The other hosts can most likely
// reach this machine at the same address.
func sshServerIP(ctx context.Context) string {
	// SSH_CONNECTION has the client's address and port, and then the server's.
	if words := strings.Fields(os.Getenv("SSH_CONNECTION")); len(words) == 4 && net.ParseIP(words[2]).IsGlobalUnicast() {
		return words[2]
	}
	return ownIP(ctx, "")
}

// multiplexing returns the yamux configuration for both ends of an ssh connection. The keep-alive messages let an agent
// notice within a minute that the first rank's machine has vanished, which TCP alone can take hours to report.
func multiplexing() *yamux.Config {
	config := yamux.DefaultConfig()
	config.LogOutput = io.Discard
	config.KeepAliveInterval = 10 * time.Second
	config.ConnectionWriteTimeout = 30 * time.Second

	// A larger flow-control window would be faster on high-latency links, but heartbeats would have to wait behind more
	// queued data.
	config.MaxStreamWindowSize = 1 << 20
	return config
}

// pipes combines a separate reader, writer and closer into an io.ReadWriteCloser.
type pipes struct {
	io.Reader
	io.Writer
	io.Closer
}

// forward is a TCP-style proxy. For each connection that the listener accepts, it dials a new connection and copies
// data in both directions. It returns once the listener and all of its connections are closed.
func forward(listener net.Listener, dial func() (net.Conn, error)) {
	var copying sync.WaitGroup
	defer copying.Wait()
	for {
		accepted, err := listener.Accept()
		if err != nil {
			return
		}
		copying.Go(func() {
			defer accepted.Close()
			dialed, err := dial()
			if err != nil {
				return // Drop the connection. The worker will reconnect.
			}
			defer dialed.Close()

			copying.Go(func() {
				_, _ = io.Copy(accepted, dialed)
				_ = accepted.Close()
			})
			_, _ = io.Copy(dialed, accepted)
		})
	}
}
