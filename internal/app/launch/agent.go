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

// RunAgent runs the member on a machine of --hosts. Its standard input and output lead through ssh to the first rank.
// It returns once the launch has ended, or the first rank has stopped answering.
func RunAgent(ctx context.Context, program string, log io.Writer) error {
	signal.Ignore(syscall.SIGPIPE) // the worker must be stopped and its files removed even after ssh has gone
	host, _ := os.Hostname()       // the first rank makes up a name if there is none
	m, err := newMember(program, 0, host, log)
	if err != nil {
		return err
	}
	defer m.scratch.remove()

	// The worker reaches the coordinator at this port, from which its connections go on through ssh.
	listener, err := net.Listen("tcp", hostPort(loopback, 0))
	if err != nil {
		return err
	}
	var forwarding sync.WaitGroup
	defer forwarding.Wait()
	defer listener.Close()
	m.ip, m.coordinatorAt = sshServerIP(ctx), func(int) string { return listener.Addr().String() }

	// Closing os.Stdin does not interrupt a read, but the session needs that in order to close. A pipe stands in for it.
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
		return nil // nobody is left to tell
	}
	return err
}

// sshServerIP returns the address at which ssh has reached this machine. Other hosts most likely reach it there too.
func sshServerIP(ctx context.Context) string {
	// SSH_CONNECTION has the client's address and port, and then the server's.
	if words := strings.Fields(os.Getenv("SSH_CONNECTION")); len(words) == 4 && net.ParseIP(words[2]).IsGlobalUnicast() {
		return words[2]
	}
	return ownIP(ctx, "")
}

// multiplexing returns the settings of both ends of an ssh connection. Its keep-alive messages let an agent notice
// within a minute that the first rank's machine has vanished, which TCP alone can take hours to report.
func multiplexing() *yamux.Config {
	config := yamux.DefaultConfig()
	config.LogOutput = io.Discard
	config.KeepAliveInterval = 10 * time.Second
	config.ConnectionWriteTimeout = 30 * time.Second

	// A larger window would be faster on distant links, but would queue more data in front of the heartbeats.
	config.MaxStreamWindowSize = 1 << 20
	return config
}

// pipes joins the two directions of a connection.
type pipes struct {
	io.Reader
	io.Writer
	io.Closer
}

// forward joins each connection of listener to a new one from dial. It returns once the listener and all of its
// connections are closed.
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
				return // the worker tries again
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
