package modelcmd

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"log"
	"net"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"sync"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/internal/cli/cliflag"
	"github.com/lockstep-ml/lockstep/internal/connection/connect"
	"github.com/lockstep-ml/lockstep/internal/submission/jobfile"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/internal/userio/outfile"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
	"github.com/lockstep-ml/lockstep/internal/workflow/serve"
	"github.com/lockstep-ml/lockstep/pkg/client"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/model"
)

const serveHelp = `Serve a model over HTTP, with the preprocessing of training. MODEL is a model file, a
folder, hf://owner/name, or a job that has succeeded on the cluster of --coordinators.

  /          a page to try the model
  /predict   takes JSON records, CSV or an image, and answers as predict does
  /v2        the Open Inference Protocol, as in KServe and Triton
  /v1        OpenAI's API: chat completions, completions, embeddings and models
  /healthz, /readyz, /metrics

Concurrent requests are batched, which changes no bit of their results. SIGHUP or a
changed model file reloads the model without dropping a request; if the new one cannot
be loaded, the old one stays. Ctrl-C and SIGTERM finish the requests in flight.

An address other than loopback needs --token-file or --https-cert. docs/use/serve.md
describes the APIs and the limits.`

// minTokenLength is the minimum length of the server's bearer token. Shorter tokens would be too easy to guess.
const minTokenLength = 16

// serveGCPercent is the GOGC value for serving a small model. With Go's default, a busy server would collect garbage
// every few hundred requests, and each collection would shrink the stacks of its connections' goroutines.
const serveGCPercent = 400

// serving holds the flags of `lockstep serve`.
type serving struct {
	use       modelUse
	cluster   connect.Session
	conf      serve.Config
	listen    string
	bodyMiB   int
	tokenFile string
	cert, key string
}

// NewServe returns the `lockstep serve` command.
func NewServe(r job.Reader) *cobra.Command {
	s := serving{use: modelUse{job: jobfile.File{Reader: r}}}
	cmd := &cobra.Command{
		Use:   "serve MODEL",
		Short: "Serve a model over HTTP",
		Long:  serveHelp,
		Example: `  lockstep serve housing.safetensors
  lockstep serve hf://HuggingFaceTB/SmolLM2-135M-Instruct --listen 0.0.0.0:8080 --token-file token.txt`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			s.use.path = args[0]
			if err := s.configure(); err != nil {
				return usererr.Usage(err)
			}
			return s.run(cmd)
		},
	}
	f := cmd.Flags()
	f.StringVar(&s.listen, "listen", "127.0.0.1:8080", "address to listen on, host:port; port 0 picks a free one")
	f.StringVar(&s.conf.Name, "name", "", "name of the model in the APIs (default: the last part of MODEL, without .safetensors)")
	f.StringVar(&s.tokenFile, "token-file", "", "file with the bearer token that clients must send")
	f.StringVar(&s.cert, "https-cert", "", "certificate chain for HTTPS, in PEM")
	f.StringVar(&s.key, "https-key", "", "private key of --https-cert")
	f.StringSliceVar(&s.conf.Hosts, "http-hosts", nil, "further host names by which clients may reach a server without a token or HTTPS: NAME,NAME,…")
	f.IntVar(&s.bodyMiB, "max-body-mib", 16, "maximum size of a request body, in MiB")
	f.IntVar(&s.conf.Records, "max-records", 10_000, "maximum number of records in a request")
	f.IntVar(&s.conf.Queue, "max-queue", 256, "maximum number of requests that run or wait; further ones get the status 429")
	s.use.addJob(cmd)
	s.use.addCompute(cmd)
	s.use.addColumns(cmd, false)
	s.use.addPrompt(cmd)
	s.use.addThreshold(cmd)
	cliflag.FollowingSession(&s.cluster, f)
	return cmd
}

// configure validates the flags and builds the server's configuration from them.
func (s *serving) configure() error {
	c := &s.conf
	base, _, _ := strings.Cut(filepath.Base(s.use.path), "@")
	c.Name = cmp.Or(c.Name, strings.TrimSuffix(base, ".safetensors"))
	s.use.threads = cmp.Or(s.use.threads, machine.Threads())
	c.Threads, c.Body = s.use.threads, int64(s.bodyMiB)<<20
	_, _, badAddress := net.SplitHostPort(s.listen)
	switch {
	case badAddress != nil:
		return fmt.Errorf("--listen %s: expected host:port, such as 127.0.0.1:8080", s.listen)
	case min(c.Threads, c.Records, c.Queue, s.bodyMiB) < 1 || s.bodyMiB > 1024:
		return errors.New("--threads, --max-records and --max-queue must be at least 1, and --max-body-mib must be from 1 to 1024")
	case strings.Trim(c.Name, ".") == "" || strings.Contains(c.Name, "/"):
		return fmt.Errorf("the model name %q cannot be part of a URL; give another with --name", c.Name)
	case (s.cert == "") != (s.key == ""):
		return errors.New("--https-cert and --https-key must be given together")
	case s.cert == "" && s.tokenFile == "" && !secure.Loopback(s.listen):
		return usererr.Hint(fmt.Errorf("--listen %s is open to other machines, so it needs a token or TLS", s.listen), "give --token-file, or --https-cert and --https-key, or preferably all three")
	}
	if s.tokenFile != "" {
		text, err := os.ReadFile(s.tokenFile)
		c.Token = strings.TrimSpace(string(text))
		if err == nil && (len(c.Token) < minTokenLength || len(strings.Fields(c.Token)) > 1) {
			err = fmt.Errorf("the token must have at least %d characters and no spaces", minTokenLength)
		}
		if err != nil {
			return usererr.Hint(fmt.Errorf("--token-file: %w", err), "`openssl rand -hex 16 > "+s.tokenFile+"` writes a token")
		}
	}
	if s.cert != "" {
		pair, err := tls.LoadX509KeyPair(s.cert, s.key)
		if err != nil {
			return fmt.Errorf("--https-cert, --https-key: %w", err)
		}
		c.TLS = &tls.Config{Certificates: []tls.Certificate{pair}}
	}
	return nil
}

func (s *serving) run(cmd *cobra.Command) error {
	hangups := make(chan os.Signal, 1)
	signal.Ignore(syscall.SIGHUP) // SIGHUP should reload the model, so first remove the handler that stops the command.
	signal.Notify(hangups, syscall.SIGHUP)
	defer signal.Stop(hangups)

	s.conf.Log = log.New(cmd.ErrOrStderr(), "lockstep: ", log.LstdFlags|log.Lmsgprefix)
	s.cluster.Log = cmd.ErrOrStderr()
	s.use.job.Log = cmd.ErrOrStderr()

	switch _, err := os.Stat(s.use.path); {
	case s.use.isPublished():
		s.conf.Open = s.use.openModel
	case errors.Is(err, fs.ErrNotExist) && !strings.ContainsAny(s.use.path, `/\`) && !strings.HasSuffix(s.use.path, ".safetensors"):
		s.conf.Open = s.openJob
	default:
		s.conf.Open, s.conf.File = s.use.openModel, s.use.path
	}
	server, err := serve.New(cmd.Context(), s.conf)
	if err != nil {
		return err
	}
	defer server.Close()
	l, err := net.Listen("tcp", s.listen)
	if err != nil {
		return usererr.Usage(usererr.Hint(err, "choose another address with --listen; port 0 picks a free one"))
	}
	scheme := "http"
	if s.conf.TLS != nil {
		scheme = "https"
	}
	if !secure.Loopback(s.listen) && s.conf.Token == "" {
		fmt.Fprintln(cmd.ErrOrStderr(), "lockstep: warning: anyone who can reach this address can use the model; require a token with --token-file")
	}
	fmt.Fprintf(cmd.OutOrStdout(), "serving %s at %s://%s\n", s.conf.Name, scheme, l.Addr())
	ctx, stop := context.WithCancel(cmd.Context())
	var background sync.WaitGroup
	background.Go(func() { machine.LimitHeap(ctx, serveGCPercent) })
	defer background.Wait()
	defer stop()
	return server.Run(ctx, l, hangups)
}

// openModel loads the model with [modelUse.open], and returns it without its job and the command's settings.
func (u *modelUse) openModel(ctx context.Context) (*model.Model, error) {
	o, err := u.open(ctx)
	if err != nil {
		return nil, err
	}
	return o.Model, nil
}

// openJob treats the MODEL argument as a job id. It downloads that job's model from the cluster and opens it.
func (s *serving) openJob(ctx context.Context) (*model.Model, error) {
	dir, err := os.MkdirTemp("", "lockstep-serve-*")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	id, use := s.use.path, s.use
	use.path = filepath.Join(dir, id+".safetensors")
	if err := s.cluster.Follow(ctx, func(ctx context.Context, c *client.Client) error { return outfile.Download(ctx, c, id, use.path) }); err != nil {
		return nil, fmt.Errorf("%s is not a file, and downloading the model of a job with that ID failed: %w", id, err)
	}
	return use.openModel(ctx)
}
