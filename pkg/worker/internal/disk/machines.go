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

// firstPeers is the number of other workers that are asked for a shard before the coordinators are asked.
const firstPeers = 3

// machines holds connections to the machines that may have a job's files: the job's other workers and the coordinators.
type machines struct {
	self    string // the id of this worker
	cluster Cluster

	mu sync.Mutex // guards the fields below
	// peers lists the job's other workers in random order, which spreads the load. Workers that accept no incoming
	// connections come last.
	peers []*pb.Member
	conns map[machineKey]*grpc.ClientConn
}

// machineKey identifies a worker, or a coordinator if id is empty.
type machineKey struct{ id, address string }

// machinesOf returns a connection pool for the assignment's workers and the coordinators. The caller must close it.
func (d *Disk) machinesOf(a *pb.Assignment) *machines {
	m := &machines{self: d.conf.ID, cluster: d.conf.Cluster, conns: map[machineKey]*grpc.ClientConn{}}
	m.SetMembers(a.Members)
	return m
}

// SetMembers replaces the list of the job's workers, and closes the connections to workers that are no longer in it.
func (m *machines) SetMembers(members []*pb.Member) {
	var reachable, unreachable []*pb.Member
	present := map[machineKey]bool{}
	for _, i := range rand.Perm(len(members)) {
		p := members[i]
		present[machineKey{p.WorkerId, p.Address}] = true
		switch {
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

// hangUp closes the connection to every machine that matches the given predicate.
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

// sources returns the machines in the order in which to ask them for a file: a few workers, then the coordinators, and
// then the remaining workers. The workers that compute one of the given lanes are likely to have the file, so all of
// them come first. Other workers precede the coordinators only until there are as many as the first argument says.
//
// Workers that accept no incoming connections always come after the coordinators, because a coordinator might have to
// relay their traffic anyway.
func (m *machines) sources(first int, lanes ...int32) []blobstore.Source {
	var coordinators []*pb.Member
	for _, address := range m.cluster.Coordinators() {
		coordinators = append(coordinators, &pb.Member{Address: address})
	}
	rand.Shuffle(len(coordinators), func(i, j int) { coordinators[i], coordinators[j] = coordinators[j], coordinators[i] })
	m.mu.Lock()
	defer m.mu.Unlock()

	var likely, others []*pb.Member
	for _, p := range m.peers {
		if p.Origin == "" && slices.ContainsFunc(p.Lanes, func(lane int32) bool { return slices.Contains(lanes, lane) }) {
			likely = append(likely, p)
		} else {
			others = append(others, p)
		}
	}
	peers, n := append(likely, others...), 0
	for n < min(max(first, len(likely)), len(peers)) && peers[n].Origin == "" {
		n++
	}
	return m.dialLocked(slices.Concat(peers[:n], coordinators, peers[n:]))
}

// dial returns a download source for each of the given machines, reusing existing connections.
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
				continue // Skip this machine. Dial fails only if the address is invalid.
			}
			m.conns[key] = conn
		}
		all = append(all, blobstore.Source{Address: p.Address, Conn: m.conns[key]})
	}
	return all
}

func (m *machines) close() { m.hangUp(func(machineKey) bool { return true }) }
