package daemon

import (
	"context"
	"os"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/internal/node/priority"
	"github.com/lockstep-ml/lockstep/internal/transport/join"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/internal/transport/session"
	"github.com/lockstep-ml/lockstep/internal/userio/outfile"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/worker"
)

// Worker returns the command that runs a worker.
func Worker(kinds nn.Kinds) *cobra.Command {
	w := &workerNode{conf: worker.Config{Kinds: kinds}}
	cmd := &cobra.Command{
		Use:   "worker",
		Short: "Train the jobs that the coordinators assign to this machine",
		Long: `Run a worker until Ctrl-C or SIGTERM.

A worker may join and leave at any time. It fetches the shards of a job's data
that its lanes read from the cluster. --data-dir is only a cache: the
coordinators store checkpoints and models. On SIGTERM the worker drains: it
finishes its step, if that takes at most 15 s, and hands its state to them.

Without --data-dir, any number of workers can run on one machine: each takes a
directory below ~/.lockstep/nodes, a numbered id and a free port, unless flags
name them. After a restart they take the same directories and ids.

With --token it gets its certificate from the cluster, keeps it in --data-dir,
which is then required, and renews it. It finds its own address, unless --listen
names one.`,
		Example: "  worker\n" +
			"  worker --data-dir /var/lib/lockstep --coordinators 10.0.0.1:7400 --token /etc/lockstep/token\n" +
			"  worker --id w1 --listen 10.0.1.1:7500 --coordinators 10.0.0.1:7400,10.0.0.2:7400,10.0.0.3:7400 \\\n" +
			"    --data-dir /var/lib/lockstep --tls-ca ca.pem --tls-cert w1.pem --tls-key w1-key.pem",
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := w.guardAudit(cmd); err != nil {
				return err
			}
			release, err := w.useDefaultDir(cmd.Flags())
			if err != nil {
				return err
			}
			defer release()

			w.conf.Private = tokenFiles(cmd.Flags())
			return w.run(cmd)
		},
	}
	w.addFlags(cmd.Flags())
	w.conf.Secure.AddFlags(cmd.Flags())
	return cmd
}

// workerNode holds the settings of the commands that run a worker.
type workerNode struct {
	common
	conf     worker.Config
	token    string // token is the join token, or the path of a file that contains it.
	priority priority.Level
	// patience is how long to keep trying to reach a coordinator when joining with the token. Zero means forever.
	patience time.Duration
	// interval, if not zero, overrides the time between certificate renewal checks. Only tests set it.
	interval time.Duration
	// identity holds the worker's name and certificate. It is nil unless the worker has joined with a token.
	identity *join.Identity
}

// guardAudit returns an error if the --audit log would be appended to one of the command's input files.
func (w *workerNode) guardAudit(cmd *cobra.Command) error {
	return outfile.Guard(outfile.WithFlags(cmd.Context(), cmd.Flags()), outfile.Named("--audit", w.conf.Audit, ""))
}

// run joins the cluster if necessary, and then runs the worker.
func (w *workerNode) run(cmd *cobra.Command) error {
	w.before = func(ctx context.Context, log *zap.Logger) error { return w.setUpIdentity(ctx, cmd.Flags(), log) }
	return w.common.run(cmd.Context(), cmd.ErrOrStderr(), &w.conf.Secure, func(ctx context.Context, log *zap.Logger) (err error) {
		w.conf.Log = log.With(zap.String("worker", w.conf.ID))
		if w.conf.Children.Program, err = childProgram(ctx); err != nil {
			return err
		}
		yields := w.priority.Yields(w.identity != nil)
		if yields {
			ctx = session.WithLowPriority(ctx)
		}
		// If no executable for child processes is configured, the worker is embedded in another program, such as a
		// test. It must then leave process-wide settings alone.
		guest := w.conf.Children.Program == ""
		if !guest {
			// Keep a processor free for network I/O, which may reduce the number of compute threads. A thread count of
			// 0 stays 0, because the worker then applies separate defaults for computation and for decoding data.
			w.conf.Threads = min(w.conf.Threads, machine.ServeNetwork(w.conf.Threads))
		}
		if yields && !guest {
			if err := priority.Lower(); err != nil {
				log.Warn("could not lower the CPU priority; limit --threads to leave cores to other programs", zap.Error(err))
			}
		}
		ctx, stop := context.WithCancel(ctx)
		var renewing sync.WaitGroup
		defer renewing.Wait()
		defer stop()
		renewing.Go(func() { w.keepRenewed(ctx) })
		if err := w.applyDefault(cmd.Flags(), w.conf.DataDir, secure.Loopback(w.conf.Listen) && !w.conf.Secure.Enabled()); err != nil {
			return err
		}
		private, err := w.listenIfPrivate(log, w.conf.Listen, w.conf.Secure)
		if err != nil {
			return err
		}
		if private != nil { // Otherwise keep the listener that a worker with a join token has already opened.
			defer private.Close() // Run does not close the listener if it fails early.
			w.conf.Listener = private
		}
		return worker.Run(ctx, w.conf)
	})
}

func (w *workerNode) addFlags(f *pflag.FlagSet) {
	conf := &w.conf
	host, _ := os.Hostname() // Ignore the error: without a host name, --id has no default.
	f.StringVar(&w.token, "token", "", "token with which to join the cluster, or a file that has it; needed only the first time")
	f.StringVar(&conf.ID, "id", host, "name of this worker in the cluster; keep it across restarts")
	f.StringSliceVar(&conf.Labels, "label", nil, "labels of this machine, which jobs and named datasets can require: LABEL,LABEL,…")
	f.StringSliceVar(&conf.Coordinators, "coordinators", []string{"127.0.0.1:7400"}, "addresses of the coordinators, host:port,…")
	f.StringVar(&conf.Listen, "listen", "127.0.0.1:7500", "address to listen on, host:port, for other workers; port 0 picks a free one")
	f.StringVar(&conf.Advertise, "advertise", "", "address at which others reach this worker (default: --listen)")
	f.StringSliceVar(&conf.HTTPHosts, "http-hosts", nil, "further host names by which Prometheus may reach --metrics-listen: NAME,NAME,…")
	f.StringVar(&conf.Metrics, "metrics-listen", "", "address at which to serve metrics for Prometheus, host:port (default: none)")
	f.StringVar(&conf.DataDir, "data-dir", "", "cache directory for shards, uploads, checkpoints and models; each worker needs its own (default: one below ~/.lockstep/nodes, with a numbered --id and a free port)")
	f.StringSliceVar(&conf.DataRoots, "data-roots", nil, "directories whose files jobs may name, with absolute paths: DIR,DIR,… (default: all but --data-dir and keys)")
	f.Var(gibibytes{&conf.CacheSize}, "cache-size", "size limit of all caches together, in GiB: checkpoints, models, shards, uploads and --data-cache; the default shrinks to half of the disk space")
	f.Var(gibibytes{&conf.SentData}, "sent-data", "size limit of the cache of uploads, in GiB; 0 accepts none")
	f.Var(gibibytes{&conf.ShardCache}, "shard-cache", "size limit of the cache of dataset shards, in GiB; the default shrinks to half of the disk space")
	addDataCacheFlag(f, &conf.DataCache)
	f.StringVar(&conf.CopyCheckpoints, "copy-checkpoints", "", "folder in S3 for further copies of checkpoints and models, the same on all workers: s3://BUCKET/FOLDER")
	f.IntVar(&conf.Threads, "threads", 0, "compute threads (default: all cores)")
	f.Var(&w.priority, priority.Flag, "low, to yield the CPU to other programs, or normal (default: low if the worker has joined with a token)")
	f.StringVar(&conf.ISA, "isa", "", "kernels to use: avx512, avx2, neon or portable (default: the fastest that this machine supports)")
	f.StringVar(&conf.Audit, "audit", "", "file to which the worker appends the records of every step, as JSON lines")
	f.DurationVar(&conf.StepTimeout, "step-timeout", 0, "how long the worker's work may stand still before it counts as lost (default 1m)")
	f.DurationVar(&conf.StopTimeout, "stop-timeout", 0, "how long a worker that is stopped may take to finish its step (default 15s)")
	f.StringVar(&conf.CheckpointDir, "save-to", "", "directory for checkpoints, instead of --data-dir")
	f.StringVar(&conf.ContinueFrom, "continue-from", "", "checkpoint file from which its job continues")
	f.StringArrayVar(&conf.ContinueJobs, "continue-job", nil, "file with an earlier form of the job, to which --continue-from may belong")
	f.BoolVar(&conf.SaveLast, "save-last", false, "always save the last state of a job")
	for _, forTrain := range []string{"save-to", "continue-from", "continue-job", "save-last"} {
		f.Lookup(forTrain).Hidden = true
	}
	w.common.addFlags(f)
}
