package launchenv

import (
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

func detect(variables, host string) (Task, error) {
	return detectWithFiles(nil, variables, host)
}

func detectWithFiles(files map[string]string, variables, host string) (Task, error) {
	root := fstest.MapFS{}
	for name, text := range files {
		root[name] = &fstest.MapFile{Data: []byte(text)}
	}
	return detectIn(root, func(name string) string {
		for variable := range strings.FieldsSeq(variables) {
			if value, ok := strings.CutPrefix(variable, name+"="); ok {
				return value
			}
		}
		return ""
	}, host)
}

const srun = " SLURM_JOB_ID=7 SLURM_STEP_ID=0 SLURM_PROCID=1 SLURM_STEP_NUM_TASKS=3 SLURM_STEP_NUM_NODES=3"

func TestRankOfEachLauncher(t *testing.T) {
	for _, c := range []struct {
		name, variables      string
		rank, ranks          int
		oneMachine, restarts bool
	}{
		{name: "no launcher", ranks: 1, oneMachine: true},
		{name: "a variable of the user's own", variables: "RANK=high", ranks: 1, oneMachine: true},
		{name: "srun", variables: srun, rank: 1, ranks: 3},
		{name: "a batch script without srun", variables: "SLURM_JOB_ID=7 SLURM_PROCID=0 SLURM_NTASKS=3", ranks: 1, oneMachine: true},
		{name: "torchrun", variables: "RANK=1 WORLD_SIZE=2 LOCAL_WORLD_SIZE=2", rank: 1, ranks: 2, oneMachine: true},
		{name: "torchrun under srun", variables: "RANK=5 WORLD_SIZE=6 LOCAL_WORLD_SIZE=2" + srun, rank: 5, ranks: 6},
		{name: "mpirun under Slurm", variables: "OMPI_COMM_WORLD_RANK=3 OMPI_COMM_WORLD_SIZE=4" + srun, rank: 3, ranks: 4},
		{name: "MPICH", variables: "PMI_RANK=2 PMI_SIZE=3 MPI_LOCALNRANKS=3", rank: 2, ranks: 3, oneMachine: true},
		{name: "MPICH under Slurm", variables: "PMI_RANK=5 PMI_SIZE=6 MPI_LOCALNRANKS=2" + srun, rank: 5, ranks: 6},
		{name: "another launcher with PMI", variables: "PMI_RANK=1 PMI_SIZE=2", rank: 1, ranks: 2},
		{name: "srun with PMI", variables: "PMI_RANK=1 PMI_SIZE=3 SLURM_STEP_NUM_NODES=1" + srun, rank: 1, ranks: 3, oneMachine: true},
		{name: "an Indexed Job", variables: "JOB_COMPLETION_INDEX=2", rank: 2, restarts: true},
		{name: "an Indexed Job with its size", variables: "JOB_COMPLETION_INDEX=2 WORLD_SIZE=3", rank: 2, ranks: 3, restarts: true},
	} {
		got, err := detect(c.variables, "host")
		if err != nil || got.Rank != c.rank || got.Ranks != c.ranks || got.OneMachine != c.oneMachine || got.Restarts != c.restarts {
			t.Errorf("%s: %+v, %v", c.name, got, err)
		}
	}

	if _, err := detect("RANK=-1 WORLD_SIZE=2", "host"); err == nil || !strings.Contains(err.Error(), "RANK") {
		t.Errorf("a negative rank: %v", err)
	}
}

func TestLaunchTellsLaunchesApart(t *testing.T) {
	const torchrun = "RANK=0 WORLD_SIZE=2 LOCAL_WORLD_SIZE=2 MASTER_ADDR=127.0.0.1 MASTER_PORT=29500"
	for _, c := range []struct {
		name               string
		a, hostA, b, hostB string
		same               bool
	}{
		{"two tasks of a step", srun, "n1", "SLURM_PROCID=2" + srun, "n2", true},
		{"two steps", srun, "n1", "SLURM_STEP_ID=1" + srun, "n1", false},
		{"two jobs", srun, "n1", "SLURM_JOB_ID=8" + srun, "n1", false},
		{"torchrun's defaults on two machines", torchrun, "a", torchrun, "b", false},
		{"two pods of a Job", "JOB_COMPLETION_INDEX=0", "train-0", "JOB_COMPLETION_INDEX=11", "train-11", true},
		{"two pods with setHostnameAsFQDN", "JOB_COMPLETION_INDEX=0", "train-0.train.ml.svc", "JOB_COMPLETION_INDEX=1", "train-1.train.ml.svc", true},
		{"two Jobs with setHostnameAsFQDN", "JOB_COMPLETION_INDEX=0", "a-0.train.ml.svc", "JOB_COMPLETION_INDEX=0", "b-0.train.ml.svc", false},
		{"two pods with other host names", "JOB_COMPLETION_INDEX=0", "node-a", "JOB_COMPLETION_INDEX=1", "node-b", true},
		{"two Jobs that state their names", "JOB_COMPLETION_INDEX=0 LOCKSTEP_KUBERNETES_JOB=a", "node", "JOB_COMPLETION_INDEX=0 LOCKSTEP_KUBERNETES_JOB=b", "node", false},
		{"two Jobs", "JOB_COMPLETION_INDEX=0", "train-1-0", "JOB_COMPLETION_INDEX=0", "train-2-0", false},
	} {
		a, _ := detect(c.a, c.hostA)
		b, _ := detect(c.b, c.hostB)
		if (a.Launch == b.Launch) != c.same {
			t.Errorf("%s: launches %q and %q", c.name, a.Launch, b.Launch)
		}
	}
}

func TestPodIgnoresTheNameOfItsNode(t *testing.T) {
	files := map[string]string{"etc/hosts": "# Kubernetes-managed hosts file (host network).\n127.0.0.1 localhost\n"}
	a, _ := detectWithFiles(files, "JOB_COMPLETION_INDEX=0", "node-7")
	b, _ := detectWithFiles(files, "JOB_COMPLETION_INDEX=1", "node-1")
	if a.Launch != b.Launch {
		t.Errorf("two pods of one Job have the launches %q and %q", a.Launch, b.Launch)
	}
}

func TestLaunchesOfMPICHDifferInTheirProxy(t *testing.T) {
	// A script with a flag of the same name stands between the proxy and this process.
	launch := func(address, host string) string {
		task, _ := detectWithFiles(map[string]string{
			"proc/self/status": "Pid:\t30\nPPid:\t20\n",
			"proc/20/status":   "Pid:\t20\nPPid:\t10\n",
			"proc/20/cmdline":  "sh\x00task\x00--control-port\x00" + host + "\x00",
			"proc/10/status":   "Pid:\t10\nPPid:\t0\n",
			"proc/10/cmdline":  "/usr/bin/hydra_pmi_proxy\x00--control-port\x00" + address + "\x00--proxy-id\x00" + host + "\x00",
		}, "PMI_RANK=0 PMI_SIZE=2 MPI_LOCALNRANKS=1", host)
		return task.Launch
	}

	if a, b := launch("a:4000", "a"), launch("a:4000", "b"); a != b {
		t.Errorf("two tasks of one mpirun have the launches %q and %q", a, b)
	}
	if a, b := launch("a:4000", "a"), launch("a:4001", "a"); a == b {
		t.Errorf("two mpirun both have the launch %q", a)
	}
}

func TestOnlyARestartCountsAsRequeued(t *testing.T) {
	for count, want := range map[string]bool{"": false, "0": false, "1": true} {
		if task, _ := detect("SLURM_RESTART_COUNT="+count+srun, "n1"); task.Requeued != want {
			t.Errorf("SLURM_RESTART_COUNT=%s: Requeued is %t", count, task.Requeued)
		}
	}
}

func TestWithoutRankKeepsOtherVariables(t *testing.T) {
	kept := []string{"PATH=/bin", "SLURM_ARRAY_TASK_ID=3", "SLURM_NTASKS_PER_NODE=1", "RANKING=x"}
	got := WithoutRank(append([]string{"RANK=0", "LOCAL_RANK=0", "OMPI_COMM_WORLD_SIZE=2", "PMI_SIZE=2", "MPI_LOCALNRANKS=2", "SLURM_NTASKS=2"}, kept...))
	if !slices.Equal(got, kept) {
		t.Errorf("got %q, want %q", got, kept)
	}
}

func TestClaimFindsOnlyCopies(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("claims are symbolic links, and no launcher of Windows is known")
	}
	dir := t.TempDir()
	claim := func(launch string, rank int, job string) (int, func()) {
		return Task{Launch: launch, Rank: rank}.Claim(dir, job)
	}

	_, release := claim("a", 2, "job")
	if other, _ := claim("a", 0, "job"); other != 2 {
		t.Errorf("the same job in the same launch: got rank %d, want 2", other)
	}
	if other, _ := claim("a", 1, "job with another seed"); other != -1 {
		t.Errorf("an independent training counts as a copy of rank %d", other)
	}
	if other, _ := claim("b", 0, "job"); other != -1 {
		t.Errorf("another launch counts as a copy of rank %d", other)
	}

	release()
	if other, _ := claim("a", 0, "job"); other != -1 {
		t.Errorf("a training that has ended counts as a copy of rank %d", other)
	}
}
