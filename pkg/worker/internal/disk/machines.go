package disk

import (
	"math/rand/v2"
	"slices"
	"sync"

	"google.golang.org/grpc"

	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/transport/tunnel"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// firstPeers is the number of members that are asked for a shard before the coordinators.
const firstPeers = 3

// machines holds the connections to those who may have the files of a job: its members and the coordinators.
type machines struct {
	self    string // the id of this worker
	cluster Cluster

	mu    sync.Mutex   // guards what follows
	peers []*pb.Member // in random order, which spreads the load; unreachable ones last
	conns map[machineKey]*grpc.ClientConn
}

// machineKey names a member, or without an id a coordinator.
type machineKey struct{ id, address string }

// machinesOf returns the machines of an assignment. They must be closed.
func (d *Disk) machinesOf(a *pb.Assignment) *machines {
	m := &machines{self: d.conf.ID, cluster: d.conf.Cluster, conns: map[machineKey]*grpc.ClientConn{}}
	m.SetMembers(a.Members)
	return m
}

// SetMembers replaces the peers, and hangs up on those who have left.
func (m *machines) SetMembers(members []*pb.Member) {
	var reachable, unreachable []*pb.Member
	present := map[machineKey]bool{}
	for _, i := range rand.Perm(len(members)) {
		p := members[i]
		switch present[machineKey{p.WorkerId, p.Address}] = true; {
		case p.WorkerId == m.self:
		case p.Origin == "":
			reachable = append(reachable, p)
		default:
			unreachable = append(unreachable, p)
		}
	}
	m.mu.Lock()
	m.peers = append(reachable, unreachable...)
	m.mu.Unlock()
	m.hangUp(func(key machineKey) bool { return key.id != "" && !present[key] })
}

// hangUp closes the connections to some machines.
func (m *machines) hangUp(on func(machineKey) bool) {
	closing := map[machineKey]*grpc.ClientConn{}
	m.mu.Lock()
	for key, conn := range m.conns {
		if on(key) {
			closing[key] = conn
			delete(m.conns, key)
		}
	}
	m.mu.Unlock()
	tunnel.CloseClients(closing)
}

// sources returns the machines in the order in which to ask them, with up to first members before the
// coordinators. Unreachable members come after the coordinators, which might have to relay for them.
func (m *machines) sources(first int) []blobstore.Source {
	var coordinators []*pb.Member
	for _, address := range m.cluster.Coordinators() {
		coordinators = append(coordinators, &pb.Member{Address: address})
	}
	rand.Shuffle(len(coordinators), func(i, j int) { coordinators[i], coordinators[j] = coordinators[j], coordinators[i] })
	m.mu.Lock()
	defer m.mu.Unlock()
	n := 0
	for n < min(first, len(m.peers)) && m.peers[n].Origin == "" {
		n++
	}
	return m.dialLocked(slices.Concat(m.peers[:n], coordinators, m.peers[n:]))
}

// dial returns some machines as sources.
func (m *machines) dial(some []*pb.Member) []blobstore.Source {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.dialLocked(some)
}

func (m *machines) dialLocked(some []*pb.Member) (all []blobstore.Source) {
	for _, p := range some {
		key := machineKey{p.WorkerId, p.Address}
		if m.conns[key] == nil {
			conn, err := m.cluster.Dial(p)
			if err != nil {
				continue // an address that cannot be parsed has no files
			}
			m.conns[key] = conn
		}
		all = append(all, blobstore.Source{Address: p.Address, Conn: m.conns[key]})
	}
	return all
}

func (m *machines) close() { m.hangUp(func(machineKey) bool { return true }) }
