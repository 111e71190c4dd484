// Package launch implements `lockstep run`. It forms a temporary cluster from the machines that it is started on, runs
// one command that uses the cluster, and takes the cluster down. One such run is called a launch.
//
// # Roles
//
// A launcher, such as srun or torchrun, starts `lockstep run` as several processes, which are called ranks. The first
// rank (rank 0) runs the coordinator and the user's command. Every rank is also a member, which means that it runs one
// worker. With --hosts there is no launcher. The first rank then starts the members itself over ssh, and runs a worker
// only if the hosts include localhost.
//
// Each member has one connection to the first rank, which is called its link:
//
//	member                                     first rank
//	   | ---- hello: rank, machine, cores -------> |  waits for all ranks, or until a deadline
//	   | <--- start: name, threads, secret ------- |  runs the command once the workers are connected
//	   | <--- end: exit code --------------------- |  the command has ended, or a signal has arrived
//	   | ---- closes the link -------------------> |  the worker has handed over its state; the coordinator stops
//
// # Finding the first rank
//
// A member needs the address of the first rank, and a shared secret from which all ranks derive their TLS certificates.
// It gets them from a file in a shared folder (meeting.go), from the user, or through ssh (ssh.go).
//
// # Signals
//
// Schedulers send SIGTERM to all processes of a job at once. The coordinator must outlive the workers, because they
// hand their training state to it when they stop. It therefore runs inside the process of the first rank, which decides
// when to stop it. Workers are child processes, so that a worker can crash and restart without ending its rank.
//
// # Continuing
//
// Every launch keeps its coordinator's data in a state folder of its own (state.go), which stays if the command does not
// succeed. A command line does not identify a training, because it may read variables, so a launch chooses no folder to
// continue. Instead, whenever a job is submitted, the coordinator looks for the same job in the folders of all other
// launches, and copies its checkpoint or model (see coordinator.Config.Siblings). When the launch ends, it deletes the
// folders in which nothing is ahead of it (cleanup.go).
package launch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/lockstep-ml/lockstep/internal/connection/launchenv"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// SecretVariable is the environment variable through which the user provides the launch's secret if the ranks share no
// folder. There is no equivalent flag, because other users of a machine can read command lines.
const SecretVariable = "LOCKSTEP_SECRET"

// minSecret is the minimum length of a user-provided secret, in bytes.
const minSecret = 16

// defaultPort is the first rank's default port if the ranks share no folder. It cannot pick a free port in that case,
// because it has no way to tell the other ranks.
const defaultPort = 7400

// Config describes a launch, as one rank sees it.
type Config struct {
	// Command is the program to run, with its arguments.
	Command []string
	// Task describes this process as the launcher has started it, including its rank.
	Task launchenv.Task
	// Hosts lists the destinations for ssh, each of which runs a worker. "localhost" needs no ssh.
	Hosts []string
	// Dir is the shared folder through which the ranks find each other. The first rank also keeps the coordinator's
	// data in a subfolder of it.
	Dir string
	// Address is the host, or host:port, at which the others reach the first rank. By default the first rank chooses it.
	Address string
	// Secret is the user-provided secret from which the ranks derive their certificates. If it is set, the ranks
	// connect to Address and need no shared folder.
	Secret string
	// FirstPort is the port on which the first rank accepts the other ranks. The coordinator uses FirstPort+1, and the
	// worker of rank r uses FirstPort+2+r. If FirstPort is 0, free ports are chosen.
	FirstPort int
	// Threads is the number of threads of each worker. If it is 0, the cores of each machine are divided among its
	// workers.
	Threads int
	// Wait is how long the ranks wait for each other.
	Wait time.Duration

	// Program is the path of this executable. Kinds holds its custom layers and recipes.
	Program string
	Kinds   nn.Kinds
	// DataCache is the folder for prepared datasets, which the coordinator shares with the command.
	DataCache string
	// Log receives the messages for the user.
	Log io.Writer
}

// Validate reports everything that is wrong with the settings.
func (c Config) Validate() error {
	var errs []error
	switch task := c.Task; {
	case task.Ranks < 1:
		errs = append(errs, errors.New("Kubernetes does not tell a pod how many others there are: add --ranks N, where N is the Job's number of completions"))
	case task.Rank >= task.Ranks:
		errs = append(errs, fmt.Errorf("this task has rank %d, which is too high for %d ranks; set --ranks to "+
			"the number of tasks that the launcher starts", task.Rank, task.Ranks))
	case len(c.Hosts) > 0 && task.Ranks > 1:
		errs = append(errs, fmt.Errorf("--hosts cannot be used under a launcher such as srun or mpirun, which has already started this "+
			"command %d times; remove --hosts, or run the command without the launcher", task.Ranks))
	}

	if slices.Contains(c.Hosts, "") {
		errs = append(errs, errors.New("--hosts has an empty name: expected a list such as a,b,c"))
	}
	for _, host := range c.Hosts {
		if _, _, err := net.SplitHostPort(host); err == nil && !strings.HasPrefix(host, "ssh://") {
			errs = append(errs, fmt.Errorf("--hosts %s: ssh takes a port only in a URL, so write ssh://%[1]s", host))
		}
	}
	if len(c.Hosts) > 0 && c.Address != "" {
		errs = append(errs, errors.New("--address cannot be combined with --hosts, because those hosts "+
			"connect through ssh; remove --address"))
	}
	if c.Secret != "" && len(c.Secret) < minSecret {
		errs = append(errs, fmt.Errorf("%s is too easy to guess: it needs at least %d characters, such as the output of `openssl rand -hex 16`", SecretVariable, minSecret))
	}
	if c.Secret != "" && c.Address == "" && c.Task.Ranks > 1 {
		errs = append(errs, fmt.Errorf("%s needs --address as well; give the name or IP address of the machine that runs rank 0",
			SecretVariable))
	}

	_, port, err := c.firstAddress()
	if maxPort := 65534 - max(c.Task.Ranks, len(c.Hosts)); err != nil {
		errs = append(errs, err)
	} else if port < 0 || port > maxPort {
		errs = append(errs, fmt.Errorf("first port %d: expected 1 to %d, or 0 for free ports", port, maxPort))
	}
	if c.Threads < 0 {
		errs = append(errs, fmt.Errorf("--threads %d: expected a positive number, or 0 for all cores", c.Threads))
	}
	if c.Wait <= 0 {
		errs = append(errs, fmt.Errorf("--wait %s: expected a positive time, such as 10m", c.Wait))
	}
	return errors.Join(errs...)
}

// firstAddress returns the host and the first port that the user has chosen for the first rank. The host is empty and
// the port is 0 if they are to be chosen automatically.
func (c Config) firstAddress() (host string, port int, err error) {
	host, port = c.Address, c.FirstPort
	if name, text, splitErr := net.SplitHostPort(c.Address); splitErr == nil {
		host = name
		if port, err = strconv.Atoi(text); err != nil || host == "" {
			return "", 0, fmt.Errorf("--address %q: expected HOST or HOST:PORT", c.Address)
		}
		if c.FirstPort != 0 && c.FirstPort != port {
			return "", 0, fmt.Errorf("--address %s and --first-port %d name different ports: leave one out", c.Address, c.FirstPort)
		}
	}
	if c.Secret != "" && c.Address != "" {
		port = cmp.Or(port, defaultPort)
	}
	return host, port, nil
}

// Run runs this rank until the launch has ended, and returns the exit code of the user's command. When ctx is
// cancelled, the workers hand over their training state before Run returns. An error means that the launch itself has
// failed, as opposed to the command.
func Run(ctx context.Context, c Config) (code int, err error) {
	// Check the command early only if there is a single rank. With several ranks, the first must let the others connect
	// before it fails, or they would wait for it until their deadline.
	if c.Task.Ranks == 1 {
		if err := checkCommand(c.Command); err != nil {
			return 0, usererr.Usage(err)
		}
	}
	if c.Task.Rank == 0 {
		return runFirst(ctx, c)
	}
	return runMember(ctx, c)
}

// newLog returns a log for the user that any goroutine may write to.
func newLog(out io.Writer) *log.Logger { return log.New(out, "lockstep: ", 0) }
