package clustercmd

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/internal/connection/connect"
	"github.com/lockstep-ml/lockstep/internal/storage/atomicfile"
	"github.com/lockstep-ml/lockstep/internal/transport/join"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
	"github.com/lockstep-ml/lockstep/pkg/client"
)

// memberFileName is the name of the file that stores the coordinator's membership. Only directories created by
// `lockstep up --listen` have this file.
const memberFileName = "member.json"

// claimWait is how long a newly bootstrapped cluster waits before it is declared ready, if it reuses an existing
// certificate authority.
//
// An older cluster with the same authority may still list the new coordinator's address as one of its members. That
// cluster contacts the address within claimWait, and the new coordinator then stops.
const claimWait = 3 * time.Second

// member is the state that `lockstep up --listen` saves about its coordinator, so that a restart needs no flag other
// than --listen.
type member struct {
	ID        string `json:"id"`
	Authority string `json:"authority"` // Authority is the directory of the certificate authority.
	// Peers maps coordinator names to addresses. It lists the cluster's coordinators as of the last --join, including
	// this one.
	Peers map[string]string `json:"peers,omitempty"`
	// Waiting is true while the coordinator is not yet an established member. If Peers is set, the coordinator is
	// waiting for the other coordinators to add it. Otherwise it is bootstrapping a new cluster, and is waiting for
	// claimWait to elapse.
	Waiting bool `json:"waiting,omitempty"`
	// Cluster is the cluster's id. It is empty until the cluster has been ready once.
	Cluster string `json:"cluster,omitempty"`
}

// args returns the command-line arguments for the coordinator process.
func (m member) args() []string {
	args := []string{"--authority", m.Authority}
	for _, id := range slices.Sorted(maps.Keys(m.Peers)) {
		args = append(args, "--peers", id+"="+m.Peers[id])
	}
	if len(m.Peers) > 0 {
		args = append(args, "--join")
	}
	return args
}

func (u *upCommand) memberFile() string { return filepath.Join(u.config.Dir, memberFileName) }

func (u *upCommand) save(m member) error {
	text, err := json.Marshal(m)
	// Do not rewrite an unchanged file, so that a restart works even if the disk is full.
	if old, _ := os.ReadFile(u.memberFile()); err != nil || bytes.Equal(old, text) {
		return err
	}
	return atomicfile.Write(u.memberFile(), atomicfile.Bytes(text))
}

// readMember reads the membership file in a cluster's directory. It returns the zero value if the file does not exist.
func readMember(dir string) (m member, err error) {
	path := filepath.Join(dir, memberFileName)
	text, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(text, &m)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return m, fmt.Errorf("%s: %w", path, err)
	}
	return m, nil
}

// address returns the address that the coordinator last advertised, or "" if that is unknown. The dir argument is the
// cluster's directory.
func (m member) address(dir string) string {
	// Ignore the error, because the coordinator replaces a damaged identity when it starts.
	if id, _ := join.Load(join.NodeDir(filepath.Join(dir, m.ID))); m.Peers[m.ID] == "" && id != nil {
		return id.Record().Coordinators[0]
	}
	return m.Peers[m.ID]
}

// member loads or creates the membership of this machine's coordinator, and saves it. A new coordinator bootstraps a
// cluster or, with --join, prepares to join an existing one.
func (u *upCommand) member(ctx context.Context) (m member, err error) {
	if m, err = readMember(u.config.Dir); err != nil {
		return m, err
	}
	u.keepAddress(m)
	if m.Authority, err = filepath.Abs(cmp.Or(u.authority, m.Authority, filepath.Join(u.config.Dir, "authority"))); err != nil {
		return m, err
	}
	if _, err := secure.OpenAuthority(m.Authority); m.ID != "" && errors.Is(err, fs.ErrNotExist) {
		return m, usererr.Usage(fmt.Errorf("cannot start the cluster in %s, because its certificate authority is missing from %s. "+
			"Copy ca.pem and ca-key.pem there from another coordinator or a backup, or give their directory with --authority",
			u.config.Dir, m.Authority))
	}
	// This coordinator once bootstrapped a cluster, but its data directory is gone. It will bootstrap again, so forget
	// the old cluster's id and treat the cluster as new.
	if m.Cluster != "" && len(m.Peers) == 0 && !exists(u.config.Dir, m.ID) {
		m.Cluster, m.Waiting = "", true
	}
	switch {
	case m.ID == "" && u.join == "" && exists(u.config.Dir, "c3"):
		err = usererr.Usage(fmt.Errorf("--listen runs only one coordinator per machine, but the cluster in %s has several coordinators. "+
			"Leave out --listen, or give another --dir to create a new cluster", u.config.Dir))
	case m.ID == "" && u.join != "" && exists(u.config.Dir, "c1"):
		err = usererr.Usage(fmt.Errorf("cannot join a cluster, because the directory %s already holds a cluster of its own. "+
			"Give another --dir, or leave out --join to start the existing cluster", u.config.Dir))
	// Bootstrap a new cluster. `lockstep up` without --listen also names its first coordinator c1, so the jobs of such
	// an earlier cluster in this directory are preserved.
	case m.ID == "" && u.join == "":
		m.ID = "c1"
		if err = secure.GenerateCA(m.Authority, time.Now()); errors.Is(err, fs.ErrExist) {
			err, m.Waiting = nil, !exists(u.config.Dir, m.ID)
		} else if err == nil && u.authority != "" {
			fmt.Fprintf(u.info, "lockstep: created a new authority in %s; the members of an earlier cluster will not trust it\n", m.Authority)
		}
	case m.ID == "":
		err = u.findGroup(ctx, &m, u.joinAt())
	// The coordinator bootstrapped a cluster that never became ready, so it may join another one instead.
	case u.join != "" && m.Waiting && len(m.Peers) == 0:
		if err = u.findGroup(ctx, &m, u.joinAt()); err == nil && exists(u.config.Dir, "c1") {
			// Rename the old data directory instead of deleting it, because somebody may have copied data into it.
			dir := filepath.Join(u.config.Dir, "c1")
			err = atomicfile.Rename(dir, filepath.Join(u.config.Dir, fmt.Sprint("former-c1-", time.Now().Unix())))
		}
	case u.join != "" && !m.Waiting && !exists(u.config.Dir, m.ID) && u.startAfresh(ctx, &m):
	default:
		err = u.locateGroup(ctx, &m)
	}
	if err != nil {
		return m, err
	}
	return m, u.save(m)
}

// startAfresh prepares a coordinator that has lost its data to rejoin as a new member, and reports whether it
// succeeded. The other coordinators must be reachable, and the old member at this address must have been removed from
// the cluster.
func (u *upCommand) startAfresh(ctx context.Context, m *member) bool {
	next := member{Authority: m.Authority}
	if u.findGroup(ctx, &next, u.joinAt()) != nil {
		return false
	}
	*m = next
	return true
}

func (u *upCommand) joinAt() []string { return strings.Split(u.join, ",") }

// findGroup prepares a coordinator to join the cluster at the given addresses. It records the cluster's coordinators as
// the member's peers, and gives the member the next free name, such as c4.
func (u *upCommand) findGroup(ctx context.Context, m *member, at []string) error {
	admin, err := u.admin(filepath.Join(u.config.Dir, "admin"), m.Authority, "", at)
	if errors.Is(err, fs.ErrNotExist) {
		return usererr.Usage(fmt.Errorf("cannot join as a coordinator, because the cluster's certificate authority is missing from %s. "+
			"Copy the authority directory of any coordinator (by default ~/.lockstep/cluster/authority) there, "+
			"or give the path of a copy with --authority", m.Authority))
	} else if err != nil {
		return err
	}
	err = admin.Ask(ctx, func(ctx context.Context, c *client.Client) error {
		nodes, err := c.Nodes(ctx)
		last := 0
		count := func(id string) {
			var n int
			_, _ = fmt.Sscanf(id, "c%d", &n) // A name that is not of the form cN leaves n at 0.
			last = max(last, n)
		}
		m.Peers, m.Waiting = map[string]string{}, true
		for _, n := range nodes.GetCoordinators() {
			if n.Address == u.advertise {
				return fmt.Errorf("cannot join, because the cluster already lists coordinator %[2]s at the address %[1]s, and %[3]s does not hold its data. "+
					"To replace that coordinator, run `lockstep cluster remove %[2]s` first", n.Address, n.Id, u.config.Dir)
			}
			m.Peers[n.Id] = n.Address
			count(n.Id)
		}
		for _, w := range nodes.GetWorkers() {
			count(w.Id)
		}
		m.ID = fmt.Sprintf("c%d", last+1)
		m.Peers[m.ID] = u.advertise
		return err
	})
	// Normally the leader tells a joining coordinator when the network latency between them is too high. If the latency
	// is far above the limit, even connecting fails, so we have to add that hint ourselves.
	if errors.Is(err, client.ErrUnreachable) {
		return usererr.Hint(err, "if ping shows a round trip above 500 ms, this machine is too far away for a coordinator: choose one nearer to the others")
	}
	return err
}

// awaitClaims delays a newly bootstrapped cluster by claimWait. This gives an existing cluster time to make contact if
// it still lists this address as one of its coordinators. The wait begins only when the new cluster has a leader, so
// that a slow start does not shorten it.
func (u *upCommand) awaitClaims(ctx context.Context, m member, admin connect.Session) error {
	return admin.Talk(ctx, func(ctx context.Context, c *client.Client) error {
		if err := u.await(ctx, func() error { _, err := c.Nodes(ctx); return err }); err != nil {
			return err
		}
		if err := ctxtime.Sleep(ctx, claimWait); err != nil {
			return err
		}
		return u.save(m)
	})
}

// others returns the addresses of the member's peers, without this coordinator's own address.
func (u *upCommand) others(m member) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Values(m.Peers)), func(a string) bool { return a == u.advertise })
}

// errNameTaken means that another coordinator has joined under the chosen name first. The caller should retry with the
// next free name.
var errNameTaken = errors.New("another coordinator has this name")

// add asks the running cluster to add this machine's coordinator to its Raft group. It returns errNameTaken if a
// coordinator at another address has the same name.
func (u *upCommand) add(ctx context.Context, c *client.Client, id string) error {
	err := c.AddCoordinator(ctx, id, u.advertise)
	if refusal, ok := errors.AsType[*client.Error](err); ok && refusal.Code == codes.FailedPrecondition {
		nodes, _ := c.Nodes(ctx) // If this call fails, we just return the original refusal.
		for _, n := range nodes.GetCoordinators() {
			if n.Id == id && n.Address != u.advertise {
				return fmt.Errorf("%s: %w, at %s", id, errNameTaken, n.Address)
			}
		}
	}
	return err
}

// rename picks the next free name for a coordinator whose name was taken before it could join. It deletes the data
// directory of the old name, so the coordinator must never have been a member.
func (u *upCommand) rename(ctx context.Context, m *member) error {
	if err := os.RemoveAll(filepath.Join(u.config.Dir, m.ID)); err != nil {
		return err
	}
	if err := u.findGroup(ctx, m, u.others(*m)); err != nil {
		return err
	}
	return u.save(*m)
}

// enterGroup makes a new coordinator a member of the cluster's Raft group. A joining coordinator asks the other
// coordinators to add it. A bootstrapping coordinator only waits, in case an existing cluster still lists its address
// (see claimWait). For an established member, enterGroup does nothing.
func (u *upCommand) enterGroup(ctx context.Context, m *member, admin connect.Session) error {
	if !m.Waiting {
		return nil
	}
	m.Waiting = false
	if len(m.Peers) == 0 {
		return u.awaitClaims(ctx, *m, admin)
	}
	admin.Coordinators = u.others(*m)
	err := admin.Talk(ctx, func(ctx context.Context, c *client.Client) error { return u.add(ctx, c, m.ID) })
	if refusal, ok := errors.AsType[*client.Error](err); ok && refusal.Code == codes.FailedPrecondition {
		// The coordinator has received no state from the group yet. Remove the membership file, so that the next
		// attempt starts from scratch.
		return errors.Join(usererr.Hint(err, "fix this problem and run the command again; the other coordinators must be able to reach "+u.advertise), os.Remove(u.memberFile()))
	} else if err != nil {
		return err
	}
	if len(m.Peers)%2 == 0 {
		fmt.Fprintf(u.info, "lockstep: warning: a cluster of %d coordinators tolerates no more failures than a cluster of %d; add one more coordinator\n", len(m.Peers), len(m.Peers)-1)
	}
	return u.save(*m)
}
