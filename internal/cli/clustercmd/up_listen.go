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

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/internal/connection/connect"
	"github.com/lockstep-ml/lockstep/internal/connection/home"
	"github.com/lockstep-ml/lockstep/internal/node/localcluster"
	"github.com/lockstep-ml/lockstep/internal/transport/join"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/internal/userio/config"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
	"github.com/lockstep-ml/lockstep/pkg/client"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// upCommand holds the state of `lockstep up`. With --listen, the command runs one coordinator and some workers on this
// machine, in a cluster that other machines can join. The cluster's directory then contains:
//
//	authority/   the certificate authority (ca.pem and ca-key.pem), unless --authority points elsewhere
//	admin/       the identity of the user admin, which is reissued at each start
//	member.json  the coordinator's name and peers; see the type member
//	c1/, w1/, …  the data directories of the processes, whose logs are in logs/
type upCommand struct {
	listen, advertise, authority, join string
	// local is the address at which processes on this machine reach the coordinator. The advertised address may be a
	// forwarded port that is not reachable from here.
	local      string
	chosen     bool // chosen is true if the advertised address was picked automatically instead of being given by the user.
	unattended bool

	config   localcluster.Config
	settings upSettings
	info     io.Writer
}

// run runs the coordinator and the workers until the command is interrupted or the coordinator keeps failing.
func (u *upCommand) run(cmd *cobra.Command) error {
	if err := u.complete(cmd); err != nil {
		return usererr.Usage(err)
	}
	lock, err := lockDir(u.config.Dir)
	if err != nil {
		return err
	}
	defer lock.Close()
	m, err := u.member(cmd.Context())
	// Another coordinator may join under our chosen name before we do. In that case, try again with the next name.
	for err == nil {
		fresh := !exists(u.config.Dir, m.ID)
		if err = u.runAs(cmd, m); !errors.Is(err, errNameTaken) {
			break
		}
		// The data directory existed before this attempt, so it may hold the data of a coordinator that was a member
		// under another address. Choosing a new name would delete the directory, so stop instead.
		if !fresh {
			return errors.Join(usererr.Hint(err, "run this command again, with --join"), os.Remove(u.memberFile()))
		}
		err = u.rename(cmd.Context(), &m)
	}
	return err
}

// runAs starts this machine's coordinator with the given membership, starts the workers, and supervises all of them. It
// stops the processes before it returns.
func (u *upCommand) runAs(cmd *cobra.Command, m member) (err error) {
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

// unlessExit runs the given startup function. If one of the cluster's processes exits in the meantime, unlessExit
// cancels the function and returns the reason for the exit.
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
			// A process has exited, but startup succeeded anyway and the cluster was announced as ready. Leave it to
			// the supervisor to restart that process.
			return nil
		}
		return exit
	}
}

// complete checks the flags, and fills in their defaults.
func (u *upCommand) complete(cmd *cobra.Command) error {
	const single = "--listen runs a single coordinator, on the port in that address; start further coordinators on their own machines with --join"
	flags := cmd.Flags()
	err := errors.Join(u.settings.check(true, u.info), config.Refuse(flags.Lookup("port"), single, u.info))
	if u.config.Coordinators != 1 {
		err = errors.Join(err, config.Refuse(flags.Lookup("coordinators"), single, u.info))
	}
	if err != nil {
		return err
	}
	u.config.Coordinators = 1
	if !flags.Changed("workers") {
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

// admin issues a certificate for the user admin into dir, and returns a session that uses it. If clusterID is empty,
// the certificate is not tied to a particular cluster.
func (u *upCommand) admin(dir, authority, clusterID string, coordinators []string, aliases ...string) (*connect.Session, error) {
	id, err := join.Issue(dir, authority, secure.Subject{Name: secure.Admin.String(), Role: secure.Admin, Cluster: clusterID}, coordinators, time.Now(), aliases...)
	if machine.KindOf(err) == machine.DiskFull {
		// The new certificate could not be written because the disk is full, so reuse the one from the previous start.
		// If there is none, return the disk error, which is more informative than the error from loading.
		if former, _ := join.Load(dir); former != nil {
			id, err = former, nil
		}
	}
	if err != nil {
		return nil, err
	}
	return &connect.Session{Coordinators: id.Record().Coordinators, Security: id.Security(secure.Config{}), Log: u.info}, nil
}

// start completes the startup once the coordinator process is running. It waits until the coordinator is a member of
// the cluster's Raft group, starts the workers, and prints how other machines can join.
func (u *upCommand) start(ctx context.Context, out io.Writer, cluster *localcluster.Cluster, m member, admin *connect.Session) error {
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
		_ = u.save(m) // Ignore the error, because the next start saves the file again.
		listProcesses(out, cluster)
		usage := u.usage(u.saveAdmin(m, nodes))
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
var errStarting = errors.New("this machine's workers have not connected to the cluster yet; see their logs for the reason")

// await retries an operation for as long as the cluster is unreachable or the local workers are still starting. There
// is no timeout, because coordinators on other machines may come back at any time.
func (u *upCommand) await(ctx context.Context, try func() error) error {
	for lastPrinted := time.Now(); ; {
		err := try()
		if !errors.Is(err, client.ErrUnreachable) && !errors.Is(err, errStarting) {
			return err
		}
		if time.Since(lastPrinted) >= waitMessageInterval {
			lastPrinted = time.Now()
			fmt.Fprintln(u.info, "waiting:", err)
		}
		if err := ctxtime.Sleep(ctx, 50*time.Millisecond); err != nil {
			return err
		}
	}
}

// workersAlive returns errStarting unless the cluster reports all workers of this machine as alive.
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

// saveAdmin stores an admin identity in the user's home directory, so that later commands use this cluster by default.
func (u *upCommand) saveAdmin(m member, nodes *pb.NodesResponse) error {
	h, err := home.Open()
	if err != nil {
		return err
	}
	return u.saveAdminIn(h, m, nodes)
}

// saveAdminIn stores an admin identity for this cluster in the given home directory.
//
// It refuses to overwrite an identity that was obtained with a join token, because the user might not be able to get
// that identity again. It also refuses to overwrite the identity for another machine's cluster, which can exist if
// several machines share the home directory.
func (u *upCommand) saveAdminIn(h home.Home, m member, nodes *pb.NodesResponse) error {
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
		return fmt.Errorf("you have already joined the cluster at %s as %s; run `lockstep leave user` to leave it", known.Record().Coordinators[0], known.Record().Name)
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

// usage returns instructions for using the cluster. The argument is the error from storing the admin identity in the
// user's home directory. If that failed, the instructions include the connection flags.
func (u *upCommand) usage(saveErr error) string {
	text := "Commands on this machine use the cluster as admin; in another terminal:\n  lockstep example digits               # writes examples/digits\n  lockstep submit examples/digits/job.yaml --watch"
	if saveErr != nil {
		admin := join.Files(filepath.Join(u.config.Dir, "admin"), secure.Config{})
		text = fmt.Sprintf("Commands do not use this cluster by default (%v). Give them:\n  -c %s --tls-ca %s --tls-cert %s --tls-key %s", saveErr, u.local, admin.CA, admin.Cert, admin.Key)
	}
	return text + "\n  lockstep token create --user NAME     # lets another user join\n  lockstep ui -c joined                 # serves the web UI\n"
}
