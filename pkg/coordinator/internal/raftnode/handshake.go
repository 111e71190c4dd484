package raftnode

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/lockstep-ml/lockstep/internal/base/buildinfo"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/mux"
)

// How nodes open Raft connections to each other. The caller sends raftMagic, the length
// of its name in one byte, and its name: id=address as in --peers, its edition and the version of its log. The
// answer is raftMagic to accept it, raftStranger if the caller is not among the peers, or
// raftEdition if edition or version differ.
const (
	raftMagic    = mux.RaftMagic
	raftStranger = 'X'
	raftEdition  = 'E'
)

// MaxName is the maximum length of a PeerName in bytes.
const MaxName = 255

// Reasons to refuse a caller.
var (
	errStranger = errors.New("not among --peers, which must be the same on all coordinators of a group, or removed from it")
	// A leader admits only workers of its own edition, so a leader of another edition
	// would send all workers away. A follower would stop at an entry of a later version.
	errEdition = fmt.Errorf("not of edition %d with log version %d: install the same build on all machines of the cluster", buildinfo.Edition, buildinfo.LogVersion)
)

// Peers maps the ids of the group's nodes to their configured addresses. Raft asks it
// for addresses, because they may have changed since the group was bootstrapped. A change
// must reach all nodes: those with the new addresses and those with the old ones refuse
// to talk to each other.
type Peers map[string]string

// ServerAddr implements raft.ServerAddressProvider.
func (p Peers) ServerAddr(id raft.ServerID) (raft.ServerAddress, error) {
	if a, ok := p[string(id)]; ok {
		return raft.ServerAddress(a), nil
	}
	return "", fmt.Errorf("coordinator %s is not in the configuration", id)
}

// check returns the reason to refuse the caller with this name, or nil to accept it.
func (p Peers) check(name string) error {
	for id, address := range p {
		edition, ok := strings.CutPrefix(name, id+"="+address)
		switch {
		case name == PeerName(id, address):
			return nil
		case ok && (edition == "" || edition[0] == ' '):
			return errEdition
		}
	}
	return errStranger
}

// PeerName returns the name that a node of this edition sends in the handshake.
func PeerName(id, address string) string {
	return fmt.Sprintf("%s=%s edition %d log %d", id, address, buildinfo.Edition, buildinfo.LogVersion)
}

// Admit completes the handshake of an incoming connection, as a mux.Admitter. It refuses callers that
// do not belong to this group, which Raft itself does not check. A node of another group, whose
// neighbor used this port before, would otherwise overwrite the state of this node.
func (n *Node) Admit(conn net.Conn) (peer string, err error) {
	var length [1]byte
	if _, err := io.ReadFull(conn, length[:]); err != nil {
		return "", err
	}
	name := make([]byte, length[0])
	if _, err := io.ReadFull(conn, name); err != nil {
		return "", err
	}
	answer, refusal := byte(raftMagic), n.check(string(name))
	switch refusal {
	case errStranger:
		answer = raftStranger
	case errEdition:
		answer = raftEdition
	}
	_, err = conn.Write([]byte{answer})
	return string(name), errors.Join(refusal, err)
}

// check returns the reason to refuse a caller, or nil. The leader may be newer than the members that this node knows:
// a newcomer may have an old snapshot, and a member may have been down while others were added.
func (n *Node) check(name string) error {
	known := n.Members()
	err := known.check(name)
	if err == errStranger && n.conf.Join && known[n.conf.ID] == "" {
		err = n.conf.Peers.check(name)
	}
	if err == errStranger && n.vouched(known, name) {
		return nil
	}
	return err
}

// vouched reports whether another member counts the caller among the members.
func (n *Node) vouched(members Peers, name string) bool {
	ctx, cancel := context.WithTimeout(context.Background(), RPCTimeout/2) // the caller waits for RPCTimeout
	defer cancel()
	var asking sync.WaitGroup
	var yes atomic.Bool
	for id, address := range members {
		if id != n.conf.ID {
			asking.Go(func() {
				if n.membersAt(ctx, id, address).check(name) == nil {
					yes.Store(true)
					cancel()
				}
			})
		}
	}
	asking.Wait()
	return yes.Load()
}

// streamLayer connects Raft with the other nodes. It implements raft.StreamLayer.
type streamLayer struct {
	net.Listener
	id, advertise string
	tls           func() *tls.Config // for the next connection; nil means no TLS
	dialer        secure.Dialer      // nil means TCP
	revoked       *secure.RevocationList
}

// Addr returns the advertised address, by which the other nodes know this one.
func (s *streamLayer) Addr() net.Addr { return address(s.advertise) }

// Dial connects to the Raft of another node.
func (s *streamLayer) Dial(to raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	conn, err := s.dial(ctx, string(to))
	if err != nil {
		return nil, fmt.Errorf("coordinator at %s: %w", to, err)
	}
	deadline, _ := ctx.Deadline()
	if err = conn.SetDeadline(deadline); err == nil {
		err = s.handshake(conn)
	}
	if err == nil {
		err = conn.SetDeadline(time.Time{})
	}
	if err != nil {
		conn.Close()
		return nil, fmt.Errorf("coordinator at %s: %w", to, err)
	}
	return &slidingDeadlineConn{Conn: conn}, nil
}

func (s *streamLayer) dial(ctx context.Context, to string) (net.Conn, error) {
	dialer := s.dialer
	if dialer == nil {
		dialer = new(net.Dialer)
	}
	conn, err := dialer.DialContext(ctx, "tcp", to)
	conf := s.tls()
	if err != nil || conf == nil {
		return conn, err
	}
	if conf.ServerName, _, err = net.SplitHostPort(to); err == nil {
		secured := tls.Client(conn, conf)
		if err = secured.HandshakeContext(ctx); err == nil {
			s.revoked.Watch(secured)
			return secured, nil
		}
	}
	conn.Close()
	return nil, err
}

// handshake sends this node's name, and waits until the other node accepts it.
func (s *streamLayer) handshake(conn net.Conn) error {
	name := PeerName(s.id, s.advertise)
	if _, err := conn.Write(append([]byte{raftMagic, byte(len(name))}, name...)); err != nil {
		return err
	}
	var answer [1]byte
	if _, err := io.ReadFull(conn, answer[:]); err != nil {
		return fmt.Errorf("no answer to the handshake: %w", err)
	}
	switch answer[0] {
	case raftMagic:
		return nil
	case raftEdition:
		return fmt.Errorf("it refuses %s: its own edition or log version differs: install the same build on all machines of the cluster", name)
	}
	return fmt.Errorf("it refuses %s: %w", name, errStranger)
}

// address is a host:port as a net.Addr.
type address string

func (a address) Network() string { return "tcp" }
func (a address) String() string  { return string(a) }
