package runscmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"sync"

	"github.com/spf13/cobra"

	"github.com/lockstep-ml/lockstep/internal/cli/cliflag"
	"github.com/lockstep-ml/lockstep/internal/connection/connect"
	"github.com/lockstep-ml/lockstep/internal/history/runlog"
	"github.com/lockstep-ml/lockstep/internal/transport/join"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
	"github.com/lockstep-ml/lockstep/internal/web"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// uiPort is the default port of the web UI on this machine. Training commands serve their UI on the same port, so that
// an open browser tab shows the next training too.
const uiPort = 7480

// NewUI returns the `lockstep ui` command.
func NewUI(r job.Reader) *cobra.Command {
	var k runsFlags
	var cluster connect.Session
	port := uiPort
	cmd := &cobra.Command{
		Use:   "ui",
		Short: "Serve the web UI with the runs of this machine",
		Long: `Serve the web UI with the runs of this machine: learning curves, hyperparameters
and metrics, side by side. It listens on this machine only, until Ctrl-C, and
needs no internet.

` + "`lockstep train`, `demo` and `tune`" + ` serve the same web UI while they run.

Every coordinator serves the web UI of its cluster on its own address.
--coordinators proxies it here with your certificate, which the browser then
does not need.`,
		Example: "  lockstep ui\n  lockstep ui -c joined\n  lockstep ui -c 10.0.0.1:7400 --tls-ca ca.pem --tls-cert me.pem --tls-key me-key.pem",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			handler, err := k.handler(cluster, r)
			if err != nil {
				return err
			}
			l, err := listenUI(port)
			if err != nil {
				return usererr.Usage(usererr.Hint(err, "--port 0 picks a free port"))
			}
			private := privateUI()
			fmt.Fprintf(cmd.OutOrStdout(), "%s\nCtrl-C stops the web UI\n", private.URL(l))
			return serveUI(cmd.Context(), l, private.Server(handler))
		},
	}
	cmd.Flags().IntVar(&port, "port", port, "port on this machine; 0 picks a free one")
	cliflag.Runs(&k.folder, cmd.Flags())
	cliflag.Session(&cluster, cmd.Flags())
	f := cmd.Flags().Lookup("coordinators")
	cluster.Coordinators, f.DefValue, f.Usage = nil, "", "show the cluster whose coordinators have these addresses, host:port; \"joined\" is the cluster of lockstep join"
	return cmd
}

// handler returns the HTTP handler of the web UI. It serves the runs recorded on this machine or, if coordinators are
// given, proxies the UI of their cluster.
func (k *runsFlags) handler(cluster connect.Session, r job.Reader) (http.Handler, error) {
	if len(cluster.Coordinators) > 0 {
		cluster, err := cluster.Resolve()
		if err != nil {
			return nil, err
		}
		conf, err := secure.ClientTLS(cluster.Security)
		if err != nil {
			return nil, usererr.Usage(err)
		}
		var through func(*http.Request) (*url.URL, error)
		if cluster.Security.Proxy {
			through = http.ProxyFromEnvironment
		}
		return web.Proxy(cluster.Coordinators, conf(), through), nil
	}
	s, err := k.store()
	return web.Handler(web.Config{Runs: s, Examine: runlog.Examiner(s, r)}), err
}

// privateUI returns the access control for a web UI on this machine. Access must be restricted because the UI shows the
// user's data, or acts on a cluster with the user's certificate.
func privateUI() *web.Private {
	// Ignore the error. Without a home directory, the access token only lasts as long as this process.
	file, _ := join.Home("ui-token")
	return web.NewPrivate(file)
}

func listenUI(port int) (net.Listener, error) {
	return net.Listen("tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(port)))
}

// serveUI serves the web UI until ctx ends.
func serveUI(ctx context.Context, l net.Listener, server *http.Server) error {
	defer context.AfterFunc(ctx, func() { server.Close() })()
	if err := server.Serve(l); !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("web UI: %w", err)
	}
	return nil
}

// ServeWhileTraining returns a function that starts the web UI for a folder of runs and prints its URL. The caller must
// call stop when the training ends. If runs are not being recorded, no web UI is started.
func ServeWhileTraining(f runlog.Folder, out io.Writer) func(context.Context) (stop func()) {
	return func(ctx context.Context) func() {
		ctx, cancel := context.WithCancel(ctx)
		var serving sync.WaitGroup
		serving.Go(serveRuns(f, ctx, out, "live curves: %s (later: lockstep ui)\n"))
		return func() { cancel(); serving.Wait() }
	}
}

// ServeUntilInterrupt serves the web UI for a folder of runs until the user presses Ctrl-C. It does nothing unless the
// output is a terminal, because otherwise nobody is there to look.
func ServeUntilInterrupt(f runlog.Folder, ctx context.Context, out io.Writer) {
	if display.IsTerminal(out) {
		serveRuns(f, ctx, out, "the web UI stays until Ctrl-C: %s\n")()
	}
}

// serveRuns opens a port for the web UI and prints its URL with the given format string. It returns a function that
// serves the UI until ctx ends. If training runs are not being recorded, that function does nothing.
func serveRuns(f runlog.Folder, ctx context.Context, out io.Writer, text string) func() {
	s, ok, err := f.Store()
	if err != nil || !ok {
		return func() {} // The code that records the run reports any error to the user.
	}
	l, err := listenUI(uiPort)
	if err != nil { // The default port is probably in use, so pick a free one.
		l, err = listenUI(0)
	}
	if err != nil {
		fmt.Fprintln(out, "lockstep: warning: could not start the web UI:", err)
		return func() {}
	}
	private := privateUI()
	fmt.Fprintf(out, text, private.URL(l))
	return func() {
		if err := serveUI(ctx, l, private.Server(web.Handler(web.Config{Runs: s}))); err != nil {
			fmt.Fprintln(out, "lockstep: warning:", err)
		}
	}
}
