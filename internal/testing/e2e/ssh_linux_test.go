package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/bench/netns"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// sshSite has three real ssh servers, a, b and c. Each has its own network namespace, host name, processes and folders.
// The user's commands run in the namespace of the switch.
type sshSite struct {
	*site
	network *netns.Network
	servers map[string]*exec.Cmd
}

func sshHostNames() []string { return []string{"a", "b", "c"} }

func newSSHSite(t *testing.T) *sshSite {
	tier.From(t, tier.All)
	ssh, err := exec.LookPath("ssh")
	if _, missing := os.Stat("/usr/sbin/sshd"); err != nil || missing != nil {
		tier.Missing(t, "OpenSSH (Debian: openssh-client, openssh-server)")
	}
	network, err := netns.New(3)
	if err != nil {
		tier.Missing(t, "%v", err)
	}
	t.Cleanup(func() { _ = network.Close() })

	s := &sshSite{newSite(t), network, map[string]*exec.Cmd{}}
	noError(t, os.MkdirAll("/run/sshd", 0o755))
	noError(t, exec.Command("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", s.path("key")).Run())

	// The names exist only in the user's configuration, which a wrapper passes to ssh.
	config := fmt.Sprintf("IdentityFile %s\nStrictHostKeyChecking no\nUserKnownHostsFile /dev/null\nLogLevel ERROR\n", s.path("key"))
	for i, name := range sshHostNames() {
		config += fmt.Sprintf("Host %s\nHostName %s\n", name, network.Hosts[i].Address)
		s.boot(name)
	}
	s.write("ssh_config", config)
	noError(t, os.Mkdir(s.path("bin"), 0o755))
	noError(t, os.WriteFile(s.path("bin/ssh"), fmt.Appendf(nil, "#!/bin/sh\nexec %s -F %s \"$@\"\n", ssh, s.path("ssh_config")), 0o755))
	s.env = append(s.env, "PATH="+s.path("bin")+":"+bin+":"+os.Getenv("PATH"))
	return s
}

// boot starts the server of a host. It forbids port forwarding, and its login prints a line, as careless startup files do.
// The host cannot see the user's data or program.
func (s *sshSite) boot(name string) {
	home := s.path(name)
	noError(s.t, os.MkdirAll(filepath.Join(home, "tmp"), 0o755))
	s.write(name+"/sshd_config", fmt.Sprintf(`HostKey %[1]s
AuthorizedKeysFile %[1]s.pub
StrictModes no
PidFile none
AllowTcpForwarding no
SetEnv HOME=%[2]s TMPDIR=%[2]s/tmp %[3]s
ForceCommand printf welcome; eval "$SSH_ORIGINAL_COMMAND"
`, s.path("key"), home, "LAUNCH_TEST="+s.dir))

	script := fmt.Sprintf("hostname %s && mount --bind /dev/null %s && mount -t tmpfs none %s && exec /usr/sbin/sshd -D -e -f %s/sshd_config", name, s.path("rows.csv"), bin, home)
	host := s.network.Hosts[slices.Index(sshHostNames(), name)]
	server := host.Command(s.t.Context(), "unshare", "--uts", "--pid", "--mount-proc", "--kill-child", "sh", "-c", script)
	log, err := os.Create(filepath.Join(home, "sshd.log"))
	noError(s.t, err)
	defer log.Close()
	server.Stderr = log
	noError(s.t, server.Start())
	s.t.Cleanup(func() { _ = server.Wait() })

	s.servers[name] = server
	command{desk: s.desk, log: log.Name()}.prints("Server listening")
}

// crash kills all processes of a host.
func (s *sshSite) crash(name string) {
	noError(s.t, s.servers[name].Process.Kill())
	_ = s.servers[name].Wait()
}

func (s *sshSite) run(hosts string, args ...string) command {
	return s.startWith(func(c *exec.Cmd) {
		inside := s.network.Switch.Command(s.t.Context(), c.Path, c.Args[1:]...)
		c.Path, c.Args = inside.Path, inside.Args
		c.Env, c.SysProcAttr = append(c.Env, s.env...), &syscall.SysProcAttr{Setsid: true}
	}, append([]string{"run", "--hosts", hosts, "--"}, args...)...)
}

// trainThroughFaults cancels a launch, and lets the next one lose a host, which then reboots. The command must write the
// model to the file got, and print the events of its job.
func (s *sshSite) trainThroughFaults(line []string) {
	// onWorkers waits until the job runs on so many workers. The script prints no progress, so this asks the cluster.
	onWorkers := func(launch command, workers int) {
		s.t.Helper()
		(&cluster{t: s.t}).until(fmt.Sprint(workers, " workers in ", launch.log), func() bool {
			files := s.glob("tmp/lockstep-run-*/cluster.json")
			if len(files) == 0 {
				return false
			}
			c := regexp.MustCompile(`"Address":"(.*?)","CA":"(.*?)","Cert":"(.*?)","Key":"(.*?)"`).FindStringSubmatch(readFile(s.t, files[0]))
			if c == nil {
				return false
			}
			out, _ := s.network.Switch.Command(s.t.Context(), program("lockstep"), "jobs", "--json", "-c", c[1], "--tls-ca", c[2], "--tls-cert", c[3], "--tls-key", c[4]).Output()
			var jobs []struct {
				State   string
				Step    int
				Members []any
			}
			return json.Unmarshal(out, &jobs) == nil && len(jobs) == 1 && jobs[0].State == "running" && jobs[0].Step > 0 && len(jobs[0].Members) == workers
		})
	}

	launch := s.run("a,b,c", line...)
	onWorkers(launch, 3)
	launch.signal(syscall.SIGINT).ends(130, `3 workers: a \(.*, b \(.*, c \(`, "the same command continues")
	s.awaitNoProcess()

	launch = s.run("a,b,c", line...)
	onWorkers(launch, 3)
	s.crash("b")
	onWorkers(launch, 2)
	s.boot("b")
	onWorkers(launch, 3)
	launch.ends(0, "attached to", laterStart, "lost the connection to b")

	s.same("want", "got")
	s.awaitClean()
	if left := s.glob("?/tmp/*"); len(left) > 0 {
		s.t.Errorf("left on the hosts: %v", left)
	}
}

func TestSSHTrainsOneLineJob(t *testing.T) {
	s := newSSHSite(t)
	job := []string{"rows.csv", "--target", "y", "--set", "workers.prefer=3", "--set", "lanes=4", "--set", "global_batch=8", "--set", "epochs=40", "--set", "early_stopping=null"}
	s.start(slices.Concat([]string{"train", "--out", "want"}, job)...).ends(0)
	s.trainThroughFaults(slices.Concat(trainAndLog(), job))
}

// TestSSHGuide runs the first command of docs/clusters/run.md.
func TestSSHGuide(t *testing.T) {
	s := newSSHSite(t)
	table := []byte("a,b,label\n")
	for i := range 2000 {
		table = fmt.Appendf(table, "%d.5,%d.5,%t\n", i*37%101, i*13%59, i*37%101 > i*13%59)
	}
	s.write("data.csv", string(table))

	c := transcript(sampleValues.ReplaceAllString(clusterGuide(t, "run.md"), "…"))[0]
	w := &world{homes: newHomes(t, 0)}
	w.shows(c, s.run(c.args[3], c.args[5:]...).ends(0))
}

func TestSSHTrainsPyTorchScript(t *testing.T) {
	s := newSSHSite(t)
	s.env = append(s.env, "LOCKSTEP_PROGRAM="+program("lockstep"))
	if exec.Command("python3", "-c", "import lockstep.torch").Run() != nil {
		tier.Missing(t, "python3 with lockstep.torch")
	}
	s.write("train.py", `import subprocess, sys, torch, lockstep.torch
torch.manual_seed(1)
x = torch.randn(1200, 16)
module = torch.nn.Sequential(torch.nn.Linear(16, 64), torch.nn.ReLU(), torch.nn.Linear(64, 2))
try:
    lockstep.torch.fit(module, torch.utils.data.TensorDataset(x, (x.sum(1) > 0).long()), loss=torch.nn.CrossEntropyLoss(), epochs=40, batch_size=8,
                       optimizer=torch.optim.AdamW(module.parameters()), overrides={"name": "rows", "lanes": 4, "workers.prefer": 3}, out=sys.argv[1])
except KeyboardInterrupt:
    sys.exit(130)
if sys.argv[1] == "got":
    subprocess.run(["lockstep", "logs", "rows-1"], check=True)
`)
	alone := exec.Command("python3", "train.py", "want")
	alone.Dir, alone.Env = s.dir, append(os.Environ(), s.env...)
	if out, err := alone.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	s.trainThroughFaults([]string{"python3", "train.py", "got"})
}

func TestSSHFailsClearlyAndLeavesNothing(t *testing.T) {
	s := newSSHSite(t)
	s.crash("c")
	s.run("c", "true").ends(1, "cannot reach c: .*Connection refused")

	// A rejected key ends the launch although the other host works.
	config := readFile(t, s.path("ssh_config"))
	s.write("ssh_config", config+"Host b\nPubkeyAuthentication no\n")
	s.run("a,b", "true").ends(1, `b: ssh could not log in: .*Permission denied`)
	s.write("ssh_config", config)

	// A machine of another platform needs an installed program.
	noError(t, os.WriteFile(s.path("b/uname"), []byte("#!/bin/sh\necho Linux riscv64\n"), 0o755))
	s.write("b/.bashrc", "PATH=$HOME:/usr/bin:/bin\n")
	s.run("a,b", "true").ends(1, "b: lockstep did not start on this host", "install the same release for linux/riscv64")
	s.run("a", "true").ends(0)
	copied := s.glob("a/.cache/lockstep/programs/*/lockstep")
	if len(copied) != 1 {
		t.Fatalf("the copies of the program on a: %v", copied)
	}
	noError(t, os.Link(copied[0], s.path("b/lockstep")))

	launch := s.run("a,b,localhost", slices.Concat([]string{"lockstep", "train"}, launchJob, []string{"--set", "epochs=100000"})...)
	launch.prints("on 3 workers").signal(syscall.SIGKILL).ends(-1)
	s.awaitNoProcess()
	if left := s.glob("?/tmp/*"); len(left) > 0 {
		t.Errorf("left on the hosts: %v", strings.Join(left, " "))
	}
}
