package clustercmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/lockstep-ml/lockstep/internal/app/config"
	"github.com/lockstep-ml/lockstep/internal/app/connect"
	"github.com/lockstep-ml/lockstep/internal/app/localcluster"
	"github.com/lockstep-ml/lockstep/internal/app/usererr"
	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/internal/transport/join"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/pkg/client"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// workerPort is the port of the first worker of up minus that of its coordinator.
const workerPort = 100

// sharedUp is `up --listen`: a coordinator and workers on this machine, in a cluster that others join.
// Its directory has
//
//	authority/   ca.pem and ca-key.pem, unless --authority names another place
//	admin/       the identity of the user admin, which is issued anew at each start
//	member.json  see member
//	c1/, w1/, …  the data directories of the processes, whose logs are in logs/
type sharedUp struct {
	listen, advertise, authority, join string
	// local is the coordinator's address for this machine, which may not reach a forwarded port.
	local string

	config localcluster.Config
	info   io.Writer
}

// run runs the processes until ctx ends or the coordinator stops.
func (u *sharedUp) run(cmd *cobra.Command) (err error) {
	if err := u.complete(cmd); err != nil {
		return usererr.Usage(err)
	}
	lock, err := lockDir(u.config.Dir)
	if err != nil {
		return err
	}
	defer lock.Close()
	m, err := u.member(cmd.Context())
	if err != nil {
		return err
	}
	admin, err := u.admin(filepath.Join(u.config.Dir, "admin"), m.Authority, []string{u.advertise}, u.local)
	if err != nil {
		return err
	}
	cluster, err := localcluster.New(u.config)
	if err != nil {
		return usererr.Usage(err)
	}
	defer func() { err = cmp.Or(cluster.Stop(), err) }()
	if err := cluster.StartCoordinator(m.ID, u.listen, u.advertise, u.local, append(m.args(), "--http-hosts", strings.Join(u.hosts(), ","))...); err != nil {
		return err
	}
	return u.supervise(cmd.Context(), cluster, func(ctx context.Context) error { return u.start(ctx, cmd.OutOrStdout(), cluster, m, admin) })
}

// hosts returns the addresses at which the coordinator listens, for its certificate.
func (u *sharedUp) hosts() (all []string) {
	if host, _, _ := net.SplitHostPort(u.listen); !join.Unspecified(host) {
		return []string{host}
	}
	for _, ip := range join.Addresses() {
		all = append(all, ip.String())
	}
	return all
}

// supervise runs start, and then waits until ctx ends or the coordinator stops. While start runs, any process
// that stops is an error.
func (u *sharedUp) supervise(ctx context.Context, cluster *localcluster.Cluster, start func(context.Context) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	ready := make(chan error, 1)
	go func() { ready <- start(ctx) }()
	for starting := true; ; {
		select {
		case err := <-ready:
			if starting = false; err != nil {
				return cmp.Or(context.Cause(ctx), err)
			}
		case exit := <-cluster.Exits():
			if coordinators, _ := cluster.Alive(); starting {
				cancel(exit)
			} else if coordinators == 0 {
				return exit
			} else {
				fmt.Fprintln(u.info, "lockstep: warning:", exit)
			}
		case <-ctx.Done():
			if starting {
				<-ready
			}
			return context.Cause(ctx)
		}
	}
}

// complete checks the flags, and fills in their defaults.
func (u *sharedUp) complete(cmd *cobra.Command) (err error) {
	if flags := cmd.Flags(); config.OnCommandLine(flags, "port") || config.OnCommandLine(flags, "coordinators") && u.config.Coordinators != 1 {
		return errors.New("--listen runs one coordinator, on its own port: leave out --port and --coordinators, and start others on their machines with --join")
	}
	for name, value := range map[string]*string{"advertise": &u.advertise, "join": &u.join} {
		if !config.OnCommandLine(cmd.Flags(), name) { // like --listen, it is then meant for the daemons
			*value = ""
		}
	}
	host, port, err := net.SplitHostPort(u.listen)
	if n, _ := strconv.ParseUint(port, 10, 16); err != nil || n == 0 {
		return fmt.Errorf("--listen %q: give this machine's address and a port, such as 10.0.0.1:7400, or :7400 for all addresses", u.listen)
	}
	l, err := net.Listen("tcp", u.listen)
	if err != nil {
		return fmt.Errorf("--listen: %w; give an address of this machine, and a port that is free", err)
	}
	if own := l.Addr().String(); secure.Loopback(own) && !secure.Loopback(u.listen) { // as /etc/hosts of Debian has it
		return errors.Join(fmt.Errorf("--listen %s: on this machine that is %s, which no other can reach; give --listen :%s --advertise %[1]s", u.listen, own, port), l.Close())
	}
	if join.Unspecified(host) {
		host = join.OwnAddress(cmd.Context(), []string{u.join}).String()
	}
	u.local = net.JoinHostPort(host, port)
	u.advertise, u.config.Coordinators, u.info = cmp.Or(u.advertise, u.local), 1, cmd.ErrOrStderr()
	if !cmd.Flags().Changed("workers") {
		u.config.Workers = 1
	}
	if err = errors.Join(l.Close(), join.CheckAddresses([]string{u.advertise}), u.config.Validate()); err != nil {
		return err
	}
	if u.config.Dir == "" {
		if u.config.Dir, err = join.Home("cluster"); err != nil {
			return err
		}
	}
	if u.config.Program, err = os.Executable(); err != nil {
		return fmt.Errorf("find this program: %w", err)
	}
	return nil
}

// admin issues the identity of the user admin, and returns a session with it.
func (u *sharedUp) admin(dir, authority string, coordinators []string, aliases ...string) (*connect.Session, error) {
	id, err := join.Issue(dir, authority, secure.Subject{Name: secure.Admin.String(), Role: secure.Admin}, coordinators, time.Now(), aliases...)
	if err != nil {
		return nil, err
	}
	return &connect.Session{Coordinators: id.Record().Coordinators, Security: id.Security(secure.Config{}), Log: u.info}, nil
}

// start waits for the group, starts the workers, and says how others join.
func (u *sharedUp) start(ctx context.Context, out io.Writer, cluster *localcluster.Cluster, m member, admin *connect.Session) error {
	if err := u.enterGroup(ctx, m, *admin); err != nil {
		return err
	}
	return admin.Talk(ctx, func(ctx context.Context, c *client.Client) error {
		var token tokenView
		err := u.await(ctx, func() (err error) {
			token, _, err = tokenRequest{validFor: tokenLifetime}.create(ctx, c)
			return err
		})
		for i := 0; i < u.config.Workers && err == nil; i++ {
			err = cluster.StartWorker(fmt.Sprintf("w%d", i+1), u.workerAddress(i), token.Token)
		}
		var nodes *pb.NodesResponse
		if err == nil {
			err = u.await(ctx, func() (err error) {
				if nodes, err = c.Nodes(ctx); err == nil {
					err = workersAlive(cluster, nodes)
				}
				return err
			})
		}
		if err != nil {
			return err
		}
		listProcesses(out, cluster)
		fmt.Fprintf(out, "\nready. To add a machine, run there until %s:\n  lockstep join %s --token %s\n", token.until(), u.advertise, token.Token)
		fmt.Fprintf(out, "%s\n  lockstep token create --user NAME     # lets another user join\n"+
			"  lockstep ui -c joined                 # serves the web UI\nCtrl-C stops this machine's processes\n", u.remember(m, nodes, admin.Security))
		return nil
	})
}

// errStarting means that a worker of this machine has not connected yet.
var errStarting = errors.New("the workers of this machine have not connected; their logs say why")

// await repeats try while the cluster is not ready for it. Coordinators on other machines may come back at any time.
func (u *sharedUp) await(ctx context.Context, try func() error) error {
	for told := time.Now(); ; {
		err := try()
		if !errors.Is(err, client.ErrUnreachable) && !errors.Is(err, errStarting) {
			return err
		}
		if time.Since(told) >= tellAgain {
			told = time.Now()
			fmt.Fprintln(u.info, "waiting:", err)
		}
		if err := ctxtime.Sleep(ctx, 50*time.Millisecond); err != nil {
			return err
		}
	}
}

// workerAddress returns the address for a worker to listen on: its usual port, or any if that is taken.
func (u *sharedUp) workerAddress(i int) string {
	host, port, _ := net.SplitHostPort(u.listen)
	n, _ := strconv.Atoi(port)
	address := net.JoinHostPort(host, strconv.Itoa(n+workerPort+i))
	if l, err := net.Listen("tcp", address); err != nil || l.Close() != nil {
		return net.JoinHostPort(host, "0")
	}
	return address
}

// workersAlive returns errStarting unless all workers of this machine are among the living nodes.
func workersAlive(cluster *localcluster.Cluster, nodes *pb.NodesResponse) error {
	for _, p := range cluster.Processes()[1:] {
		id, _ := join.Load(join.NodeDir(filepath.Join(cluster.Dir(), p.Name))) // if it is damaged, the worker joins again
		if id == nil || !slices.ContainsFunc(nodes.Workers, func(w *pb.Worker) bool { return w.Alive && w.Id == id.Record().Name }) {
			return errStarting
		}
	}
	return nil
}

// remember makes the user of this machine the admin, unless they have joined a cluster with a token, which
// they might not get again. It returns what to tell them.
func (u *sharedUp) remember(m member, nodes *pb.NodesResponse, admin secure.Config) string {
	var known *join.Identity
	dir, err := join.Home("user")
	if err == nil {
		known, err = join.Load(dir)
	}
	if known != nil && known.Record().TokenID != "" {
		err = fmt.Errorf("you have joined %s as %s; `lockstep leave user` forgets that", known.Record().Coordinators[0], known.Record().Name)
	}
	if err == nil {
		var all []string
		for _, c := range nodes.Coordinators {
			all = append(all, c.Address)
		}
		_, err = u.admin(dir, m.Authority, all, u.local)
	}
	if err != nil {
		return fmt.Sprintf("Commands do not use this cluster by default (%v). Give them:\n  -c %s --tls-ca %s --tls-cert %s --tls-key %s", err, u.local, admin.CA, admin.Cert, admin.Key)
	}
	return "Commands on this machine use the cluster as admin; in another terminal:\n  lockstep example digits               # writes examples/digits\n  lockstep submit examples/digits/job.yaml --watch"
}
