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

	"github.com/lockstep-ml/lockstep/internal/app/connect"
	"github.com/lockstep-ml/lockstep/internal/app/usererr"
	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/internal/storage/atomicfile"
	"github.com/lockstep-ml/lockstep/internal/transport/join"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/pkg/client"
)

// memberName is the file of a member. Only directories of `up --listen` have it.
const memberName = "member.json"

// claimWait is how long a new cluster with an existing authority waits before it is ready. A group that has a
// member at its address calls within that time, and the coordinator then stops.
const claimWait = 3 * time.Second

// member is what `up --listen` remembers of its coordinator, so that it starts again with --listen alone.
type member struct {
	ID        string `json:"id"`
	Authority string `json:"authority"` // its directory
	// Peers has the group as of the last --join, and this coordinator.
	Peers map[string]string `json:"peers,omitempty"`
	// Waiting means that the group has not added it yet or, without Peers, that claimWait has not passed.
	Waiting bool `json:"waiting,omitempty"`
	// Cluster is the id of its cluster, once that has been ready.
	Cluster string `json:"cluster,omitempty"`
}

// args returns the arguments of the coordinator.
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

func (u *sharedUp) memberFile() string { return filepath.Join(u.config.Dir, memberName) }

func (u *sharedUp) save(m member) error {
	text, err := json.Marshal(m)
	if old, _ := os.ReadFile(u.memberFile()); err != nil || bytes.Equal(old, text) { // the disk may be full
		return err
	}
	return atomicfile.Write(u.memberFile(), atomicfile.Bytes(text))
}

// readMember returns the member of a directory, or the zero value if there is none.
func readMember(dir string) (m member, err error) {
	path := filepath.Join(dir, memberName)
	text, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(text, &m)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return m, fmt.Errorf("%s: %w", path, err)
	}
	return m, nil
}

// address returns what the member of a directory has advertised last, or "".
func (m member) address(dir string) string {
	if id, _ := join.Load(join.NodeDir(filepath.Join(dir, m.ID))); m.Peers[m.ID] == "" && id != nil { // the coordinator replaces a damaged one
		return id.Record().Coordinators[0]
	}
	return m.Peers[m.ID]
}

// member returns the coordinator of the directory. A new one bootstraps a cluster, or is to join that of --join.
func (u *sharedUp) member(ctx context.Context) (m member, err error) {
	if m, err = readMember(u.config.Dir); err != nil {
		return m, err
	}
	u.keepAddress(m)
	if m.Authority, err = filepath.Abs(cmp.Or(u.authority, m.Authority, filepath.Join(u.config.Dir, "authority"))); err != nil {
		return m, err
	}
	if _, err := secure.OpenAuthority(m.Authority); m.ID != "" && errors.Is(err, fs.ErrNotExist) {
		return m, usererr.Usage(fmt.Errorf("the cluster in %s needs its authority, which is not in %s: name its place with --authority, "+
			"or copy ca.pem and ca-key.pem there, from another coordinator or your own copy", u.config.Dir, m.Authority))
	}
	if m.Cluster != "" && len(m.Peers) == 0 && !exists(u.config.Dir, m.ID) { // it has lost its data, and would bootstrap again
		m.Cluster, m.Waiting = "", true
	}
	switch {
	case m.ID == "" && u.join == "" && exists(u.config.Dir, "c3"):
		err = usererr.Usage(fmt.Errorf("%s has several coordinators, and --listen runs one: leave out --listen, or give another --dir", u.config.Dir))
	case m.ID == "" && u.join != "" && exists(u.config.Dir, "c1"):
		err = usererr.Usage(fmt.Errorf("%s has a cluster of its own: leave out --join, or give another --dir", u.config.Dir))
	case m.ID == "" && u.join == "": // it keeps the jobs of an up without --listen
		m.ID = "c1"
		if err = secure.GenerateCA(m.Authority, time.Now()); errors.Is(err, fs.ErrExist) {
			err, m.Waiting = nil, !exists(u.config.Dir, m.ID)
		} else if err == nil && u.authority != "" {
			fmt.Fprintf(u.info, "lockstep: created a new authority in %s; the members of an earlier cluster will not trust it\n", m.Authority)
		}
	case m.ID == "":
		err = u.findGroup(ctx, &m, u.joinAt())
	case u.join != "" && m.Waiting && len(m.Peers) == 0: // its own cluster was never ready
		if err = u.findGroup(ctx, &m, u.joinAt()); err == nil && exists(u.config.Dir, "c1") {
			dir := filepath.Join(u.config.Dir, "c1") // it is kept, because somebody may have copied data there since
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

// startAfresh makes a coordinator without data a newcomer, if the group answers and no longer has a member at its address.
func (u *sharedUp) startAfresh(ctx context.Context, m *member) bool {
	next := member{Authority: m.Authority}
	if u.findGroup(ctx, &next, u.joinAt()) != nil {
		return false
	}
	*m = next
	return true
}

func (u *sharedUp) joinAt() []string { return strings.Split(u.join, ",") }

// findGroup asks the cluster at some addresses for its coordinators, and gives m the next name.
func (u *sharedUp) findGroup(ctx context.Context, m *member, at []string) error {
	admin, err := u.admin(filepath.Join(u.config.Dir, "admin"), m.Authority, "", at)
	if errors.Is(err, fs.ErrNotExist) {
		return usererr.Usage(fmt.Errorf("a coordinator needs the key of the cluster's authority: copy the directory authority of any coordinator "+
			"(its --authority, by default ~/.lockstep/cluster/authority) to %s, or name the copy with --authority", m.Authority))
	} else if err != nil {
		return err
	}
	err = admin.Ask(ctx, func(ctx context.Context, c *client.Client) error {
		nodes, err := c.Nodes(ctx)
		last := 0
		count := func(id string) {
			var n int
			_, _ = fmt.Sscanf(id, "c%d", &n) // other names count as 0
			last = max(last, n)
		}
		m.Peers, m.Waiting = map[string]string{}, true
		for _, n := range nodes.GetCoordinators() {
			if n.Address == u.advertise {
				return fmt.Errorf("%s is the address of coordinator %s, whose data are not in %s: run `lockstep cluster remove %[2]s` first", n.Address, n.Id, u.config.Dir)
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
	if errors.Is(err, client.ErrUnreachable) { // far beyond the limit no connection succeeds, so the leader cannot say it
		return usererr.Hint(err, "if ping shows a round trip above 500 ms, this machine is too far away for a coordinator: choose one nearer to the others")
	}
	return err
}

// awaitClaims lets claimWait pass from the moment that a new cluster has a leader, however slowly it starts.
func (u *sharedUp) awaitClaims(ctx context.Context, m member, admin connect.Session) error {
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

// others returns the addresses of the other coordinators that m knows.
func (u *sharedUp) others(m member) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Values(m.Peers)), func(a string) bool { return a == u.advertise })
}

// errNameTaken means that another coordinator has joined under the name first: choose the next one.
var errNameTaken = errors.New("another coordinator has this name")

// add has the group add this machine's coordinator.
func (u *sharedUp) add(ctx context.Context, c *client.Client, id string) error {
	err := c.AddCoordinator(ctx, id, u.advertise)
	if refusal, ok := errors.AsType[*client.Error](err); ok && refusal.Code == codes.FailedPrecondition {
		nodes, _ := c.Nodes(ctx) // without an answer the refusal stands
		for _, n := range nodes.GetCoordinators() {
			if n.Id == id && n.Address != u.advertise {
				return fmt.Errorf("%s: %w, at %s", id, errNameTaken, n.Address)
			}
		}
	}
	return err
}

// rename gives the next name to a coordinator that the group has never added, and deletes its data directory.
func (u *sharedUp) rename(ctx context.Context, m *member) error {
	if err := os.RemoveAll(filepath.Join(u.config.Dir, m.ID)); err != nil {
		return err
	}
	if err := u.findGroup(ctx, m, u.others(*m)); err != nil {
		return err
	}
	return u.save(*m)
}

// enterGroup has the group add a coordinator that waits for that.
func (u *sharedUp) enterGroup(ctx context.Context, m *member, admin connect.Session) error {
	if !m.Waiting {
		return nil
	}
	if m.Waiting = false; len(m.Peers) == 0 {
		return u.awaitClaims(ctx, *m, admin)
	}
	admin.Coordinators = u.others(*m)
	err := admin.Talk(ctx, func(ctx context.Context, c *client.Client) error { return u.add(ctx, c, m.ID) })
	if refusal, ok := errors.AsType[*client.Error](err); ok && refusal.Code == codes.FailedPrecondition {
		// The coordinator has got nothing from the group, and starts afresh.
		return errors.Join(usererr.Hint(err, "correct that, and run this command again; the coordinators must reach "+u.advertise), os.Remove(u.memberFile()))
	} else if err != nil {
		return err
	}
	if len(m.Peers)%2 == 0 {
		fmt.Fprintf(u.info, "lockstep: warning: %d coordinators survive no more failures than %d: add one more\n", len(m.Peers), len(m.Peers)-1)
	}
	return u.save(*m)
}
