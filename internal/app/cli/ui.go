package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"strconv"
	"sync"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/lockstep-ml/lockstep/internal/tracking/web"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
)

// pagePort is the port of the page on this machine. Trainings use it too, so that a page that
// is open in a browser goes on with the next one.
const pagePort = 7480

func newUI() *cobra.Command {
	var k keptRuns
	var cluster session
	port := pagePort
	cmd := &cobra.Command{
		Use:   "ui",
		Short: "Show the runs of this machine in the browser",
		Long: `Show the runs of this machine in the browser: curves, settings and results, side by
side. The page is served on this machine only, until Ctrl-C, and needs no internet.

` + "`lockstep train`, `demo` and `tune`" + ` serve the same page while they run.

Every coordinator serves the page of its cluster on its own address. --coordinators
shows it here, with your certificate, which the browser then does not need.`,
		Example: "  lockstep ui\n  lockstep ui -c 10.0.0.1:7400 --tls-ca ca.pem --tls-cert me.pem --tls-key me-key.pem",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			page, err := k.page(cluster)
			if err != nil {
				return err
			}
			l, err := listenPage(port)
			if err != nil {
				return usageError{hint{err, "--port 0 picks a free port"}}
			}
			fmt.Fprintf(cmd.OutOrStdout(), "http://%s\nCtrl-C ends the page\n", l.Addr())
			return servePage(cmd.Context(), l, page)
		},
	}
	cmd.Flags().IntVar(&port, "port", port, "port on this machine; 0 picks a free one")
	k.folder.addFlag(cmd.Flags())
	cluster.addFlags(cmd.Flags())
	f := cmd.Flags().Lookup("coordinators")
	cluster.coordinators, f.DefValue, f.Usage = nil, "", "show the cluster whose coordinators have these addresses, host:port"
	return cmd
}

// page returns the page of the kept runs or, if coordinators are given, of a cluster.
func (k *keptRuns) page(cluster session) (http.Handler, error) {
	if len(cluster.coordinators) > 0 {
		conf, err := secure.ClientTLS(cluster.security)
		if err != nil {
			return nil, usageError{err}
		}
		var through func(*http.Request) (*url.URL, error)
		if cluster.security.Proxy {
			through = http.ProxyFromEnvironment
		}
		return web.Proxy(cluster.coordinators, conf(), through), nil
	}
	s, err := k.store()
	return web.Handler(web.Config{Runs: s}), err
}

func listenPage(port int) (net.Listener, error) {
	return net.Listen("tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(port)))
}

// servePage serves the page until ctx ends.
func servePage(ctx context.Context, l net.Listener, page http.Handler) error {
	server := web.Server(page)
	defer context.AfterFunc(ctx, func() { server.Close() })()
	if err := server.Serve(l); !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("page: %w", err)
	}
	return nil
}

// show serves the page of these runs while a training goes on, and says where. The caller must
// call stop. Without runs there is no page.
func (f runsFolder) show(ctx context.Context, out io.Writer) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var serving sync.WaitGroup
	serving.Go(f.serve(ctx, out, "live curves: http://%s (later: lockstep ui)\n"))
	return func() { cancel(); serving.Wait() }
}

// stay serves the page of these runs until Ctrl-C, if there is a person to look at it.
func (f runsFolder) stay(ctx context.Context, out io.Writer) {
	if file, ok := out.(*os.File); ok && term.IsTerminal(int(file.Fd())) {
		f.serve(ctx, out, "the page stays until Ctrl-C: http://%s\n")()
	}
}

// serve says with this text where the page of these runs is, and returns the function that serves
// it until ctx ends. Without runs that does nothing.
func (f runsFolder) serve(ctx context.Context, out io.Writer, text string) func() {
	s, ok, err := f.store()
	if err != nil || !ok {
		return func() {} // keep tells the user
	}
	l, err := listenPage(pagePort)
	if err != nil { // another page is there
		l, err = listenPage(0)
	}
	if err != nil {
		fmt.Fprintln(out, "lockstep: warning: no page with curves:", err)
		return func() {}
	}
	fmt.Fprintf(out, text, l.Addr())
	return func() {
		if err := servePage(ctx, l, web.Handler(web.Config{Runs: s})); err != nil {
			fmt.Fprintln(out, "lockstep: warning:", err)
		}
	}
}
