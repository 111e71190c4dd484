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

	mu    sync.Mutex // guards what follows
	peers []string   // in random order, which spreads the load
	conns map[string]*grpc.ClientConn
}

// machinesOf returns the machines of an assignment. They must be closed.
func (w *worker) machinesOf(a *pb.Assignment) *machines {
	m := &machines{w: w, conns: map[string]*grpc.ClientConn{}}
	m.setMembers(a.Members)
	return m
}

// setMembers replaces the peers, and hangs up on those who have left.
func (m *machines) setMembers(members []*pb.Member) {
	var peers []string
	for _, i := range rand.Perm(len(members)) {
		if members[i].WorkerId != m.w.config.ID {
			peers = append(peers, members[i].Address)
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, address := range m.peers {
		if conn := m.conns[address]; conn != nil && !slices.Contains(peers, address) {
			conn.Close()
			delete(m.conns, address)
		}
	}
	m.peers = peers
}

// sources returns the machines in the order in which to ask them.
func (m *machines) sources() (all []blobstore.Source) {
	coordinators := m.w.coordinators()
	rand.Shuffle(len(coordinators), func(i, j int) { coordinators[i], coordinators[j] = coordinators[j], coordinators[i] })
	m.mu.Lock()
	defer m.mu.Unlock()
	n := min(firstPeers, len(m.peers))
	for _, address := range slices.Concat(m.peers[:n], coordinators, m.peers[n:]) {
		if m.conns[address] == nil {
			conn, err := grpc.NewClient(address, m.options()...)
			if err != nil {
				continue // an address that cannot be parsed has no files
			}
			m.conns[address] = conn
		}
		all = append(all, blobstore.Source{Address: address, Conn: m.conns[address]})
	}
	return all
}

// options makes a call to a machine that is frozen or powered off fail soon, so that the next one is asked.
func (m *machines) options() []grpc.DialOption {
	redial := backoff.DefaultConfig
	redial.MaxDelay = maxRedial
	return append([]grpc.DialOption{
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 10 * time.Second, Timeout: max(welcomeTimeout, time.Duration(m.w.ttl.Load()))}),
		grpc.WithConnectParams(grpc.ConnectParams{MinConnectTimeout: welcomeTimeout, Backoff: redial}),
	}, m.w.dial...)
}

func (m *machines) close() {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, conn := range m.conns {
		conn.Close()
	}
}
