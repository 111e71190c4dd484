package daemon

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/base/child"
	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/transport/join"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/internal/userio/config"
	"github.com/lockstep-ml/lockstep/pkg/coordinator"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// CoordinatorNode is a coordinator together with the settings of the process that runs it, such as its log level.
type CoordinatorNode struct {
	Config coordinator.Config

	common
	flags      *pflag.FlagSet
	prepareGiB float64
}

// CoordinatorFromEnv returns a coordinator for a command that runs one inside its own process. The coordinator logs as
// text, and takes its other settings from the environment variables that lookup returns, as `lockstep coordinator`
// does. The caller completes its Config, and then calls Run.
func CoordinatorFromEnv(lookup func(string) (string, bool)) (*CoordinatorNode, error) {
	n := &CoordinatorNode{}
	n.addFlags(pflag.NewFlagSet("coordinator", pflag.ContinueOnError))
	err := config.ApplyEnv(n.flags, lookup)
	n.logFormat = "text"
	return n, err
}

// Coordinator returns the command that runs a coordinator.
func Coordinator(kinds nn.Kinds) *cobra.Command {
	n := &CoordinatorNode{Config: coordinator.Config{Kinds: kinds}}
	conf := &n.Config
	var forgetOthers bool
	cmd := &cobra.Command{
		Use:   "coordinator",
		Short: "Manage the jobs of a cluster and assign them to workers",
		Long: `Run a coordinator until Ctrl-C or SIGTERM.

Coordinators schedule jobs, and store uploads, checkpoints and models. One is
enough for a cluster; a group of three keeps its quorum after the loss of any
one. Start every coordinator of a group with the same --peers.

Without flags it listens where workers and commands look for it, and keeps its
data below ~/.lockstep/nodes. On loopback without TLS, a new coordinator serves
only your own user, unless you pass --private=false.`,
		Example: "  coordinator\n" +
			"  coordinator --id c1 --listen 10.0.0.1:7400 --peers c1=10.0.0.1:7400,c2=10.0.0.2:7400,c3=10.0.0.3:7400 \\\n" +
			"    --data-dir /var/lib/lockstep --tls-ca ca.pem --tls-cert c1.pem --tls-key c1-key.pem",
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			// Only a standalone coordinator gets a default data directory. If a member of a Raft group were restarted
			// without --data-dir by mistake, it would vote with an empty log.
			if !cmd.Flags().Changed("data-dir") && len(conf.Peers) == 0 && !conf.Join && !forgetOthers {
				dir, err := namedDir("coordinator", conf.ID)
				if err != nil {
					return err
				}
				conf.DataDir, n.defaultDir = dir, dir
			}

			if forgetOthers {
				left, err := coordinator.ForgetOthers(*conf)
				if err != nil {
					return err
				}
				_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s is the only coordinator now, with %d jobs and the last decision of %s: start it without --forget-others\n",
					conf.ID, left.Jobs, left.Last.Format(time.DateTime))
				return err
			}
			return n.Run(cmd.Context(), cmd.ErrOrStderr())
		},
	}
	n.addFlags(cmd.Flags())
	cmd.Flags().BoolVar(&forgetOthers, "forget-others", false, "after the quorum of a group was lost for good, make this coordinator its only member, and exit")
	return cmd
}

// Run runs the coordinator until ctx ends. It logs to out.
func (n *CoordinatorNode) Run(ctx context.Context, out io.Writer) error {
	conf := &n.Config
	return n.run(ctx, out, &conf.Security, func(ctx context.Context, log *zap.Logger) (err error) {
		conf.Log, conf.Children.Memory = log, int64(n.prepareGiB*(1<<30))
		if conf.Children.Program, err = childProgram(ctx); err != nil {
			return err
		}
		exposed := secure.Loopback(conf.Listen) && !conf.Security.Enabled() && conf.Authority == ""
		if err := n.applyDefault(n.flags, conf.DataDir, exposed); err != nil {
			return err
		}
		if conf.Authority == "" || n.private {
			if conf.Listener, err = n.listenIfPrivate(log, conf.Listen, conf.Security); err != nil {
				return err
			}
		}
		if conf.Listener != nil {
			defer conf.Listener.Close() // Run does not close the listener if it fails early.
		}
		return coordinator.Run(ctx, *conf)
	})
}

func (n *CoordinatorNode) addFlags(f *pflag.FlagSet) {
	n.flags = f
	conf := &n.Config
	f.StringVar(&conf.ID, "id", "c1", "name of this coordinator; keep it across restarts")
	f.StringVar(&conf.Listen, "listen", "127.0.0.1:7400", "address to listen on, host:port, for users, workers and other coordinators")
	f.StringVar(&conf.Advertise, "advertise", "", "address at which others reach this coordinator (default: as in --peers, else --listen)")
	f.StringToStringVar(&conf.Peers, "peers", nil, "all coordinators, including this one, the same on each of them: c1=host:port,c2=host:port,… (default: only this one)")
	f.BoolVar(&conf.Join, "join", false, "join the running group in --peers, when 'lockstep cluster add' names this coordinator, instead of bootstrapping one")
	f.StringVar(&conf.DataDir, "data-dir", "", "directory for the Raft log and the blob store with uploads, checkpoints and models (default: without --peers, one for each --id below ~/.lockstep/nodes)")
	f.StringSliceVar(&conf.DataRoots, "data-roots", nil, "directories whose files jobs may name, with absolute paths: DIR,DIR,… (default: all but --data-dir and keys; none for the role submit)")
	f.Var(gibibytes{&conf.SentData}, "sent-data", "size limit of the blob store for uploads, shards, checkpoints and models, in GiB; the default grows up to the whole disk for files in use; 0 keeps the default but refuses uploads")
	f.BoolVar(&conf.DownloadModels, "download-models", false, "download the public hf:// models that jobs name but do not upload; they count against --sent-data, and your own login is never used")
	addDataCacheFlag(f, &conf.DataCache)
	f.BoolVar(&conf.BaseInPlace, "base-in-place", false, "read frozen weights from the files that jobs name, and keep no copy; only for a temporary cluster on one machine")
	f.BoolVar(&conf.SharedCache, "shared-cache", false, "all workers have the same --data-cache and read shards from there, so the blob store gets no copy")
	addPrepareFlags(f, conf, &n.prepareGiB)
	f.StringVar(&conf.PageToken, "page-token", "", "file with the token that lets browsers without a certificate use the web UI of a cluster with TLS; created if missing")
	f.StringSliceVar(&conf.HTTPHosts, "http-hosts", nil, "further host names by which browsers and Prometheus may reach this coordinator: NAME,NAME,…")
	addSchedulingFlags(f, conf)
	addAuthorityFlags(f, conf, &n.common)
	n.common.addFlags(f)
}

func addSchedulingFlags(f *pflag.FlagSet, conf *coordinator.Config) {
	f.IntVar(&conf.KeepRuns, "keep-runs", cluster.MaxEnded, "number of jobs whose metrics are kept for the web UI")
	f.Var(Age(&conf.KeepFor), "keep-for", "how long jobs that have ended are kept, with their checkpoints and models, such as 30d or 12h, counted from when this was first set (default: models stay until they are deleted)")
	f.DurationVar(&conf.TimeSlice, "time-slice", cluster.DefaultTimeSlice, "how long a job trains before it is suspended for a user who has no workers")
	f.DurationVar(&conf.WorkerTTL, "worker-ttl", 3*time.Second, "time without a heartbeat after which a worker counts as lost")
	f.DurationVar(&conf.StallTimeout, "stall-timeout", 2*time.Minute, "how long the work of all workers of a job may stand still before they reconnect")
}

func addAuthorityFlags(f *pflag.FlagSet, conf *coordinator.Config, c *common) {
	conf.Security.AddFlags(f)
	f.StringVar(&conf.Authority, "authority", "", "directory with ca.pem and ca-key.pem, to admit workers and users with tokens; without --tls-cert the coordinator issues its own certificate")
	f.StringVar(&conf.Token, "token", "", "token from 'lockstep token create --authority' that admits workers while it is set, or a file that has it")
	c.before = func(context.Context, *zap.Logger) error {
		// With --authority, the coordinator issues its own certificate. The TLS flags may already point to the files of
		// that certificate, which do not exist before the first start. Clear the flags in that case.
		if s := &conf.Security; conf.Authority != "" && s.Cert == join.Files(join.NodeDir(conf.DataDir), *s).Cert {
			s.CA, s.Cert, s.Key = "", "", ""
		}
		if conf.Token == "" {
			return nil
		}
		conf.Private = tokenFiles(f)
		token, err := readToken(conf.Token)
		conf.Token = token.Text()
		return err
	}
}

func addPrepareFlags(f *pflag.FlagSet, conf *coordinator.Config, gib *float64) {
	f.IntVar(&conf.Threads, "threads", 0, "threads that prepare the data of a submitted job (default: all cores)")
	f.Float64Var(gib, "prepare-memory", 0, "memory limit of the processes that prepare submitted jobs, in GiB (default: 3/4 of the memory)")
	f.DurationVar(&conf.SubmitTimeout, "prepare-timeout", 10*time.Minute, "how long the preparation of a submitted job may go without progress")
	f.IntVar(&conf.Children.Parallel, "prepare-jobs", child.DefaultParallel, "number of submitted jobs that are prepared at once; others wait")
}
