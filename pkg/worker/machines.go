package worker

import (
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/keepalive"

	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/transport/tunnel"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

const (
	// firstPeers is the number of members that are asked for a file before the coordinators.
	firstPeers = 3
	// maxRedial is the longest pause between two attempts to reach a machine that may have files.
	maxRedial = 5 * time.Second
)

// machines holds the connections to those who may have the files of a job: its members and the coordinators.
type machines struct {
	w *worker

	mu    sync.Mutex   // guards what follows
	peers []*pb.Member // in random order, which spreads the load; unreachable ones last
	conns map[machineKey]*grpc.ClientConn
}

// machineKey names a member, or without an id a coordinator.
type machineKey struct{ id, address string }

// machinesOf returns the machines of an assignment. They must be closed.
func (w *worker) machinesOf(a *pb.Assignment) *machines {
	m := &machines{w: w, conns: map[machineKey]*grpc.ClientConn{}}
	m.setMembers(a.Members)
	return m
}

// setMembers replaces the peers, and hangs up on those who have left.
func (m *machines) setMembers(members []*pb.Member) {
	var reachable, unreachable []*pb.Member
	present := map[machineKey]bool{}
	for _, i := range rand.Perm(len(members)) {
		p := members[i]
		switch present[machineKey{p.WorkerId, p.Address}] = true; {
		case p.WorkerId == m.w.config.ID:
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

// sources returns the machines in the order in which to ask them. Unreachable members come after the
// coordinators, which might have to relay for them.
func (m *machines) sources() (all []blobstore.Source) {
	var coordinators []*pb.Member
	for _, address := range m.w.coordinators() {
		coordinators = append(coordinators, &pb.Member{Address: address})
	}
	rand.Shuffle(len(coordinators), func(i, j int) { coordinators[i], coordinators[j] = coordinators[j], coordinators[i] })
	m.mu.Lock()
	defer m.mu.Unlock()
	n := 0
	for n < min(firstPeers, len(m.peers)) && m.peers[n].Origin == "" {
		n++
	}
	for _, p := range slices.Concat(m.peers[:n], coordinators, m.peers[n:]) {
		key := machineKey{p.WorkerId, p.Address}
		if m.conns[key] == nil {
			conn, err := m.newClient(p)
			if err != nil {
				continue // an address that cannot be parsed has no files
			}
			m.conns[key] = conn
		}
		all = append(all, blobstore.Source{Address: p.Address, Conn: m.conns[key]})
	}
	return all
}

// newClient returns a client whose calls fail soon if the machine is frozen or powered off, so that the next one is asked.
func (m *machines) newClient(to *pb.Member) (*grpc.ClientConn, error) {
	redial := backoff.DefaultConfig
	redial.MaxDelay = maxRedial
	options := []grpc.DialOption{
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 10 * time.Second, Timeout: max(welcomeTimeout, time.Duration(m.w.ttl.Load()))}),
		grpc.WithConnectParams(grpc.ConnectParams{MinConnectTimeout: welcomeTimeout, Backoff: redial}),
	}
	if to.WorkerId == "" {
		return grpc.NewClient(to.Address, append(options, m.w.dial...)...)
	}
	return m.w.endpoint.NewClient(to, options...)
}

func (m *machines) close() { m.hangUp(func(machineKey) bool { return true }) }
