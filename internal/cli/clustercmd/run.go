package clustercmd

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/lockstep-ml/lockstep/internal/connection/launchenv"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
	"github.com/lockstep-ml/lockstep/internal/workflow/launch"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

const runHelp = `Form a temporary cluster from several machines, run COMMAND once, and take the
cluster down. Inside COMMAND, train, submit, tune, cv and the Python functions
lockstep.train and lockstep.torch.fit use this cluster without any change.

Under srun, torchrun, mpirun or an Indexed Job of Kubernetes, every task runs a
worker, and the first also runs the coordinator and COMMAND. The tasks find each
other through a file in the working directory, which they must share. If they
share no folder, give all of them the same --address, and the same secret in the
environment variable LOCKSTEP_SECRET.

With --hosts, COMMAND runs on this machine, and your ssh starts a worker on each
host. The hosts need no installation if they have this machine's platform.

If the launch is interrupted, the same line continues its jobs from their last
checkpoint. All tasks exit with the exit code of COMMAND. On Kubernetes only the
first pod reports a failure, and the others wait until it is replaced or the Job
ends.`

// NewRun returns the `lockstep run` command.
func NewRun(r job.Reader) *cobra.Command {
	c := launch.Config{Kinds: r.Kinds, DataCache: r.Decoding.Cache}
	var ranks int
	var agent bool
	cmd := &cobra.Command{
		Use:   "run -- COMMAND",
		Short: "Run a command on a temporary cluster: Slurm, Kubernetes or ssh",
		Long:  runHelp,
		Example: `  srun -N4 --exclusive --cpu-bind=none lockstep run -- python train.py
  lockstep run --hosts a,b,c -- lockstep train data.csv --target label --machines all
  torchrun --nproc-per-node 2 --no-python lockstep run -- python train.py`,
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) == 0 && !agent {
				return errors.New("the command to run is missing, as in `lockstep run -- python train.py`")
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if c.Program, err = os.Executable(); err != nil {
				return fmt.Errorf("cannot find the path of the lockstep executable: %w", err)
			}
			if agent {
				return launch.RunAgent(cmd.Context(), c.Program, cmd.ErrOrStderr())
			}

			c.Command, c.Secret, c.Log = args, os.Getenv(launch.SecretVariable), cmd.ErrOrStderr()
			if err := completeLaunch(&c, ranks); err != nil {
				return usererr.Usage(err)
			}
			code, err := launch.Run(cmd.Context(), c)
			if err == nil && code != 0 {
				return usererr.ExitCode(code)
			}
			return err
		},
	}

	f := cmd.Flags()
	f.SetInterspersed(false) // Flags after COMMAND belong to COMMAND, even if the user has left out the "--".
	f.StringSliceVar(&c.Hosts, "hosts", nil, "start a worker on each of these machines with ssh: HOST,USER@HOST,…; localhost adds this machine")
	f.StringVar(&c.Dir, "state-dir", "", "folder in which the tasks meet, and which keeps the state of an interrupted launch (default: the working directory)")
	f.DurationVar(&c.Wait, "wait", 5*time.Minute, "how long to wait for all machines before COMMAND starts without the missing ones")
	f.IntVar(&c.Threads, "threads", 0, "threads per worker (default: all cores, divided among the tasks of a machine)")
	f.IntVar(&ranks, "ranks", 0, "number of tasks, for an Indexed Job of Kubernetes (default: as the launcher says)")
	f.StringVar(&c.Address, "address", "", "HOST or HOST:PORT at which the other tasks reach the first one (default: found from its network)")
	f.IntVar(&c.FirstPort, "first-port", 0, "use the ports from this one on, two more than there are tasks (default: free ports, or 7400 with LOCKSTEP_SECRET)")
	f.BoolVar(&agent, launch.AgentFlag, false, "run the worker of a machine of --hosts")
	f.Lookup(launch.AgentFlag).Hidden = true
	return cmd
}

// completeLaunch fills in the launch settings that come from the environment, such as the rank that Slurm has assigned,
// and validates the result.
func completeLaunch(c *launch.Config, ranks int) (err error) {
	if outer, _ := launchenv.Inside(); outer != nil {
		return errors.New("`lockstep run` cannot be nested, and this command is already running inside one; remove the inner `lockstep run`")
	}
	for i, host := range c.Hosts {
		c.Hosts[i] = strings.TrimSpace(host)
	}
	if c.Dir, err = filepath.Abs(c.Dir); err != nil {
		return err
	}

	host, _ := os.Hostname() // Ignore the error. Without a host name, the worker gets a generated name.
	if c.Task, err = launchenv.Detect(os.Getenv, host); err != nil {
		return err
	}
	if c.Task.Ranks == 0 {
		c.Task.Ranks = ranks
	} else if ranks != 0 && ranks != c.Task.Ranks {
		return fmt.Errorf("--ranks is %d, but the number of tasks that were launched is %d. "+
			"--ranks does not start tasks itself. Start that many with a launcher such as srun, or use --hosts", ranks, c.Task.Ranks)
	}
	if err := c.Validate(); err != nil {
		return err
	}

	if nodes, _ := strconv.Atoi(os.Getenv("SLURM_JOB_NUM_NODES")); nodes > 1 && c.Task.Ranks == 1 && len(c.Hosts) == 0 {
		fmt.Fprintf(c.Log, "lockstep: warning: Slurm has allocated %d nodes, but this launch has one task; put `srun` before `lockstep run` to use them all\n", nodes)
	}
	return os.MkdirAll(c.Dir, 0o755)
}
