// Package launchenv reads from the environment how this process was started.
//
// A launcher, such as Slurm's srun, torchrun, mpirun or an Indexed Job of Kubernetes, starts the same command as
// several tasks, and passes each task its rank in environment variables. [Detect] reads those variables.
//
// `lockstep run` in turn uses environment variables to describe its temporary cluster to the user's command. [Inside]
// reads that description.
package launchenv

import (
	"cmp"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strconv"
	"strings"
)

// Task describes one of the processes that a launcher has started together.
type Task struct {
	// Rank is this task's index, counting from 0. Ranks is the number of tasks, or 0 if the launcher does not provide
	// it, as with Kubernetes.
	Rank, Ranks int
	// Launch is an id that is the same for all tasks that were started together. It differs between launches that run
	// at the same time.
	Launch string
	// Job is an id of the scheduler's job. Unlike Launch, it is guaranteed to stay the same when Slurm restarts the
	// job.
	Job string
	// Requeued reports whether Slurm has restarted the job.
	Requeued bool
	// ArrayIndex is the task's index in a Slurm job array, or "" outside an array. The same command does different work
	// for each index.
	ArrayIndex string
	// Host is the name of this machine.
	Host string
	// OneMachine reports whether all tasks run on this machine.
	OneMachine bool
	// Neighbor is the address of some machine on the network that the launcher uses, or "" if none is known. The route
	// to that machine determines which of our own IP addresses we advertise.
	Neighbor string
	// Restarts reports whether the launcher replaces a single task that has ended while the others keep running.
	Restarts bool
	// MoreCores is advice for the user on making the launcher give each task more than one core. It may be empty.
	MoreCores string
}

// Detect returns the task that the launcher's environment variables describe. The getenv argument is os.Getenv except
// in tests, and host is the name of this machine. Without a launcher, the result has rank 0 of 1.
//
// Launchers are often nested, as when srun starts torchrun on each node. Only the innermost launcher's rank is unique
// to this process, so Detect checks the launchers from the inside out.
func Detect(getenv func(string) string, host string) (Task, error) {
	return detectIn(os.DirFS("/"), getenv, host)
}

// detectIn implements [Detect] for a machine with the given root folder.
func detectIn(root fs.FS, getenv func(string) string, host string) (Task, error) {
	env := variables{getenv: getenv}
	t := Task{Ranks: 1, OneMachine: true, Host: cmp.Or(getenv("SLURMD_NODENAME"), host), ArrayIndex: getenv("SLURM_ARRAY_TASK_ID")}

	switch {
	case env.has("RANK", "WORLD_SIZE"): // These variables are set by torchrun, and by Kubernetes operators that imitate it.
		t.Rank, t.Ranks = env.number("RANK"), env.number("WORLD_SIZE")
		t.Launch = env.join("MASTER_ADDR", "MASTER_PORT", "TORCHELASTIC_RUN_ID", "SLURM_JOB_ID")
		t.OneMachine = getenv("LOCAL_WORLD_SIZE") == getenv("WORLD_SIZE")
		t.Neighbor = getenv("MASTER_ADDR")

	case env.has("OMPI_COMM_WORLD_RANK", "OMPI_COMM_WORLD_SIZE"):
		t.Rank, t.Ranks = env.number("OMPI_COMM_WORLD_RANK"), env.number("OMPI_COMM_WORLD_SIZE")
		t.Launch = env.join("PMIX_NAMESPACE", "OMPI_MCA_orte_hnp_uri", "SLURM_JOB_ID")
		t.OneMachine = getenv("OMPI_COMM_WORLD_LOCAL_SIZE") == getenv("OMPI_COMM_WORLD_SIZE")
		t.MoreCores = "start mpirun with --bind-to none"

	// MPICH and its relatives, such as Intel MPI, set the PMI variables. So does `srun --mpi=pmi2`, but it does not set
	// MPI_LOCALNRANKS, and Slurm's own variables describe its tasks better.
	case env.has("PMI_RANK", "PMI_SIZE") && (env.has("MPI_LOCALNRANKS") || !env.has("SLURM_STEP_NUM_TASKS")):
		t.Rank, t.Ranks = env.number("PMI_RANK"), env.number("PMI_SIZE")
		t.Launch = addressOfMPICH(root) + env.join("I_MPI_HYDRA_UUID", "SLURM_JOB_ID", "PBS_JOBID", "LSB_JOBID", "FLUX_JOB_ID")
		t.OneMachine = getenv("MPI_LOCALNRANKS") == getenv("PMI_SIZE")
		t.Host = host // mpirun can pass the SLURMD_NODENAME of its own machine to all tasks.

	// A Slurm batch script also has SLURM_PROCID, but only the tasks of srun have SLURM_STEP_NUM_TASKS.
	case env.has("SLURM_PROCID", "SLURM_STEP_NUM_TASKS"):
		t.Rank, t.Ranks = env.number("SLURM_PROCID"), env.number("SLURM_STEP_NUM_TASKS")
		t.Launch = env.join("SLURM_CLUSTER_NAME", "SLURM_JOB_ID", "SLURM_STEP_ID")
		t.OneMachine = getenv("SLURM_STEP_NUM_NODES") == "1"
		t.Neighbor = getenv("SLURM_LAUNCH_NODE_IPADDR")
		t.MoreCores = "start srun with --cpus-per-task, or with --exclusive --cpu-bind=none"

	case env.has("JOB_COMPLETION_INDEX"):
		t.Rank, t.Ranks = env.number("JOB_COMPLETION_INDEX"), 0
		t.Launch = cmp.Or(getenv(jobNameVariable), jobOfPod(root, host, getenv("JOB_COMPLETION_INDEX")))
		t.OneMachine, t.Restarts = false, true
		if getenv("WORLD_SIZE") != "" {
			t.Ranks = env.number("WORLD_SIZE")
		}
	}

	// Single-machine launches on different machines can have identical variables, such as torchrun's default address
	// 127.0.0.1:29500. Add the host name to distinguish them.
	if t.OneMachine {
		t.Launch += " on " + t.Host
	}
	t.Job = cmp.Or(getenv("SLURM_JOB_ID"), t.Launch)
	t.Requeued = env.has("SLURM_RESTART_COUNT") && getenv("SLURM_RESTART_COUNT") != "0"
	return t, env.err
}

// WithoutRank returns a copy of the environment without the variables by which PyTorch, Accelerate, timm, Lightning
// and MPI recognize a distributed launch. `lockstep run` starts the user's command only once. If the command saw those
// variables, it would wait forever for its other ranks.
func WithoutRank(environ []string) []string {
	names := []string{
		"RANK", "WORLD_SIZE", "LOCAL_RANK", "LOCAL_WORLD_SIZE", "GROUP_RANK", "GROUP_WORLD_SIZE", "ROLE_RANK", "ROLE_WORLD_SIZE",
		"SLURM_NTASKS", "MPI_LOCALRANKID", "MPI_LOCALNRANKS",
	}
	prefixes := []string{"TORCHELASTIC_", "OMPI_COMM_WORLD_", "MV2_COMM_WORLD_", "PMI_"}
	return slices.DeleteFunc(slices.Clone(environ), func(variable string) bool {
		name, _, _ := strings.Cut(variable, "=")
		return slices.Contains(names, name) || slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(name, prefix) })
	})
}

// UnderOpenMPI reports whether Open MPI has started this process or one of its ancestors. It relies on a variable that
// [WithoutRank] keeps, so it also works inside the command of `lockstep run`.
func UnderOpenMPI() bool { return os.Getenv("OMPI_UNIVERSE_SIZE") != "" }

// variables reads environment variables, and records an error for the first one that has an invalid value.
type variables struct {
	getenv func(string) string
	err    error
}

func (v *variables) has(names ...string) bool {
	return !slices.ContainsFunc(names, func(name string) bool { return v.getenv(name) == "" })
}

func (v *variables) join(names ...string) string {
	var values []string
	for _, name := range names {
		values = append(values, v.getenv(name))
	}
	return strings.Join(values, "/")
}

func (v *variables) number(name string) int {
	n, err := strconv.Atoi(v.getenv(name))
	if (err != nil || n < 0) && v.err == nil {
		v.err = fmt.Errorf("the environment variable %s is %q: expected a whole number of at least 0; unset it unless a launcher such as srun or mpirun has set it", name, v.getenv(name))
	}
	return n
}
