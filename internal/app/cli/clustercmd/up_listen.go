package clustercmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/lockstep-ml/lockstep/internal/app/config"
	"github.com/lockstep-ml/lockstep/internal/app/connect"
	"github.com/lockstep-ml/lockstep/internal/app/home"
	"github.com/lockstep-ml/lockstep/internal/app/localcluster"
	"github.com/lockstep-ml/lockstep/internal/app/usererr"
	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/internal/transport/join"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/pkg/client"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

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
	local      string
	chosen     bool // up has chosen advertise among the addresses of this machine
	unattended bool

	config   localcluster.Config
	settings upSettings
	info     io.Writer
}

// run runs the processes until ctx ends or the coordinator keeps failing.
func (u *sharedUp) run(cmd *cobra.Command) error {
	if err := u.complete(cmd); err != nil {
		return usererr.Usage(err)
	}
	lock, err := lockDir(u.config.Dir)
	if err != nil {
		return err
	}
	defer lock.Close()
	m, err := u.member(cmd.Context())
	for err == nil {
		fresh := !exists(u.config.Dir, m.ID)
		if err = u.runAs(cmd, m); !errors.Is(err, errNameTaken) {
			break
		}
		if !fresh { // it may have been a member at another address, so its data stay
			return errors.Join(usererr.Hint(err, "run this command again, with --join"), os.Remove(u.memberFile()))
		}
		err = u.rename(cmd.Context(), &m)
	}
	return err
}

// runAs is run for a member. It stops its processes before it returns.
func (u *sharedUp) runAs(cmd *cobra.Command, m member) (err error) {
	token, err := u.standingToken(m)
	if err != nil {
		return usererr.Usage(err)
	}
	admin, err := u.admin(filepath.Join(u.config.Dir, "admin"), m.Authority, "", []string{u.advertise}, u.local)
	if err != nil {
		return err
	}
	cluster, err := localcluster.New(u.config)
	if err != nil {
		return usererr.Usage(err)
	}
	defer func() { err = cmp.Or(cluster.Stop(), err) }()
	if err := cluster.StartCoordinator(m.ID, u.listen, u.advertise, u.local, token, append(m.args(), "--http-hosts", strings.Join(u.hosts(), ","))...); err != nil {
		return err
	}
	if err := unlessExit(cmd.Context(), cluster, func(ctx context.Context) error { return u.start(ctx, cmd.OutOrStdout(), cluster, m, admin) }); err != nil {
		return err
	}
	return cluster.Supervise(cmd.Context(), u.info)
}

// unlessExit runs start. It gives up with the cause if a process stops meanwhile.
func unlessExit(ctx context.Context, cluster *localcluster.Cluster, start func(context.Context) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	ready := make(chan error, 1)
	go func() { ready <- start(ctx) }()
	select {
	case err := <-ready:
		return err
	case exit := <-cluster.Exits():
		cancel()
		if <-ready == nil {
			return nil // it has said that it is ready, and restarts the process
		}
		return exit
	}
}

// complete checks the flags, and fills in their defaults.
func (u *sharedUp) complete(cmd *cobra.Command) error {
	const single = "--listen runs one coordinator, on its own port; start others on their machines with --join"
	flags := cmd.Flags()
	err := errors.Join(u.settings.check(true, u.info), config.Refuse(flags.Lookup("port"), single, u.info))
	if u.config.Coordinators != 1 {
		err = errors.Join(err, config.Refuse(flags.Lookup("coordinators"), single, u.info))
	}
	if err != nil {
		return err
	}
	if u.config.Coordinators = 1; !flags.Changed("workers") {
		u.config.Workers = 1
	}
	if err := errors.Join(u.findAddresses(cmd.Context()), u.configure(true)); err != nil || u.config.Dir != "" {
		return err
	}
	if err := u.reclaim(); err != nil {
		return err
	}
	h, err := home.Open()
	if err != nil {
		return err
	}
	if note := h.Foreign(home.Cluster); note != "" && u.join == "" {
		fmt.Fprintln(u.info, "lockstep: warning:", note)
	}
	u.config.Dir, err = h.Claim(home.Cluster)
	return err
}

// admin issues the identity of the user admin, and returns a session with it. An empty id stands for any cluster.
func (u *sharedUp) admin(dir, authority, clusterID string, coordinators []string, aliases ...string) (*connect.Session, error) {
	id, err := join.Issue(dir, authority, secure.Subject{Name: secure.Admin.String(), Role: secure.Admin, Cluster: clusterID}, coordinators, time.Now(), aliases...)
	if machine.KindOf(err) == machine.DiskFull {
		if former, _ := join.Load(dir); former != nil { // without one the first error says more
			id, err = former, nil
		}
	}
	if err != nil {
		return nil, err
	}
	return &connect.Session{Coordinators: id.Record().Coordinators, Security: id.Security(secure.Config{}), Log: u.info}, nil
}

// start waits for the group, starts the workers, and says how others join.
func (u *sharedUp) start(ctx context.Context, out io.Writer, cluster *localcluster.Cluster, m member, admin *connect.Session) error {
	if err := u.enterGroup(ctx, &m, *admin); err != nil {
		return err
	}
	return admin.Talk(ctx, func(ctx context.Context, c *client.Client) error {
		if err := u.startWorkers(ctx, c, cluster, m); err != nil {
			return err
		}
		var nodes *pb.NodesResponse
		err := u.await(ctx, func() (err error) {
			if nodes, err = c.Nodes(ctx); err == nil {
				err = workersAlive(cluster, nodes)
			}
			return err
		})
		if err != nil {
			return err
		}
		m.Cluster = nodes.ClusterId
		_ = u.save(m) // after a failure the next start tries again
		listProcesses(out, cluster)
		usage := u.usage(u.remember(m, nodes))
		if u.unattended {
			fmt.Fprintf(out, "ready at %s; `lockstep token create` lets machines and users join\n", u.advertise)
			return nil
		}
		token, err := u.keptToken(ctx, c, m)
		if err == nil {
			u.joinLine(out, token)
			fmt.Fprintf(out, "%sCtrl-C stops this machine's processes\n", usage)
		}
		return err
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

// workersAlive returns errStarting unless all workers of this machine are among the living nodes.
func workersAlive(cluster *localcluster.Cluster, nodes *pb.NodesResponse) error {
	for _, p := range cluster.Processes()[1:] {
		name := cluster.NodeName(p.Name)
		if !slices.ContainsFunc(nodes.Workers, func(w *pb.Worker) bool { return w.Alive && w.Id == name }) {
			if all := nodes.Coordinators; len(all) == 1 && all[0].Trouble != "" {
				return fmt.Errorf("%w; coordinator %s: %s", errStarting, all[0].Id, all[0].Trouble)
			}
			return errStarting
		}
	}
	return nil
}

// remember makes the user of this machine the admin.
func (u *sharedUp) remember(m member, nodes *pb.NodesResponse) error {
	h, err := home.Open()
	if err != nil {
		return err
	}
	return u.rememberIn(h, m, nodes)
}

// rememberIn makes the user of a home the admin. It leaves an identity from a token, which they might not get again,
// and that of a cluster on another machine which shares the home.
func (u *sharedUp) rememberIn(h home.Home, m member, nodes *pb.NodesResponse) error {
	authority, err := secure.OpenAuthority(m.Authority)
	if err != nil {
		return err
	}
	dir := filepath.Join(h.Dir, home.User)
	known, err := join.Load(dir)
	if err != nil {
		return err
	}
	if known != nil && (known.Record().TokenID != "" || h.ForeignUser() && !known.Security(secure.Config{}).Trusts(authority.Fingerprint())) {
		return fmt.Errorf("you have joined %s as %s; `lockstep leave user` forgets that", known.Record().Coordinators[0], known.Record().Name)
	}
	var all []string
	for _, c := range nodes.Coordinators {
		all = append(all, c.Address)
	}
	if _, err = u.admin(dir, m.Authority, nodes.ClusterId, all, u.local); err != nil {
		return err
	}
	return h.MarkUser()
}

// usage says how to use the cluster, given the result of remember.
func (u *sharedUp) usage(remembered error) string {
	text := "Commands on this machine use the cluster as admin; in another terminal:\n  lockstep example digits               # writes examples/digits\n  lockstep submit examples/digits/job.yaml --watch"
	if remembered != nil {
		admin := join.Files(filepath.Join(u.config.Dir, "admin"), secure.Config{})
		text = fmt.Sprintf("Commands do not use this cluster by default (%v). Give them:\n  -c %s --tls-ca %s --tls-cert %s --tls-key %s", remembered, u.local, admin.CA, admin.Cert, admin.Key)
	}
	return text + "\n  lockstep token create --user NAME     # lets another user join\n  lockstep ui -c joined                 # serves the web UI\n"
}
