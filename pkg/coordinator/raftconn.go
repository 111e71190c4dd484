package coordinator

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"time"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/base/buildinfo"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
)

// How nodes open Raft connections to each other. The caller sends raftMagic, the length
// of its name in one byte, and its name: id=address as in --peers, and its edition. The
// answer is raftMagic to accept it, raftStranger if the caller is not among the peers, or
// raftEdition if its edition differs.
const (
	raftMagic    = 'R'
	raftStranger = 'X'
	raftEdition  = 'E'
)

// maxName is the maximum length of a caller's name in bytes.
const maxName = 255

// Reasons to refuse a caller.
var (
	errStranger = errors.New("not among --peers, which must be the same on all coordinators of a group, or removed from it")
	// A leader admits only workers of its own edition, so a leader of another edition
	// would send all workers away.
	errEdition = fmt.Errorf("not of edition %d: install the same build on all machines of the cluster", buildinfo.Edition)
)

// peers maps the ids of the group's nodes to their configured addresses. Raft asks it
// for addresses, because they may have changed since the group was founded. A change
// must reach all nodes: those with the new addresses and those with the old ones refuse
// to talk to each other.
type peers map[string]string

// ServerAddr implements raft.ServerAddressProvider.
func (p peers) ServerAddr(id raft.ServerID) (raft.ServerAddress, error) {
	if a, ok := p[string(id)]; ok {
		return raft.ServerAddress(a), nil
	}
	return "", fmt.Errorf("coordinator %s is not in the configuration", id)
}

// judge returns the reason to refuse the caller with this name, or nil to accept it.
func (p peers) judge(name string) error {
	for id, address := range p {
		edition, ok := strings.CutPrefix(name, id+"="+address)
		switch {
		case name == peerName(id, address):
			return nil
		case ok && (edition == "" || edition[0] == ' '):
			return errEdition
		}
	}
	return errStranger
}

// peerName returns the name that a node of this edition sends.
func peerName(id, address string) string {
	return fmt.Sprintf("%s=%s edition %d", id, address, buildinfo.Edition)
}

// admit refuses callers that do not belong to this group. Raft itself does not check
// that. A node of another group, whose neighbour used this port before, would otherwise
// overwrite the state of this node.
func (m *mux) admit(conn net.Conn) error {
	var length [1]byte
	if _, err := io.ReadFull(conn, length[:]); err != nil {
		return err
	}
	name := make([]byte, length[0])
	if _, err := io.ReadFull(conn, name); err != nil {
		return err
	}
	answer, refusal := byte(raftMagic), m.peers().judge(string(name))
	switch refusal {
	case errStranger:
		answer = raftStranger
	case errEdition:
		answer = raftEdition
	}
	if refusal != nil {
		m.warn("refused a coordinator", zap.Stringer("from", conn.RemoteAddr()), zap.String("coordinator", string(name)), zap.Error(refusal))
	}
	_, err := conn.Write([]byte{answer})
	return errors.Join(refusal, err)
}

// streams connects Raft with the other nodes. It implements raft.StreamLayer.
type streams struct {
	*inbox
	id, advertise string
	tls           func() *tls.Config // for the next connection; nil means no TLS
	dialer        secure.Dialer      // nil means TCP
	revoked       *secure.RevocationList
}

// Addr returns the advertised address, by which the other nodes know this one.
func (s *streams) Addr() net.Addr { return address(s.advertise) }

// Dial connects to the Raft of another node.
func (s *streams) Dial(to raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	conn, err := s.dial(ctx, string(to))
	if err != nil {
		return nil, fmt.Errorf("coordinator at %s: %w", to, err)
	}
	deadline, _ := ctx.Deadline()
	if err = conn.SetDeadline(deadline); err == nil {
		err = s.introduce(conn)
	}
	if err == nil {
		err = conn.SetDeadline(time.Time{})
	}
	if err != nil {
		conn.Close()
		return nil, fmt.Errorf("coordinator at %s: %w", to, err)
	}
	return &steady{Conn: conn}, nil
}

func (s *streams) dial(ctx context.Context, to string) (net.Conn, error) {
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

// introduce sends this node's name, and waits until the other node accepts it.
func (s *streams) introduce(conn net.Conn) error {
	name := peerName(s.id, s.advertise)
	if _, err := conn.Write(append([]byte{raftMagic, byte(len(name))}, name...)); err != nil {
		return err
	}
	var answer [1]byte
	if _, err := io.ReadFull(conn, answer[:]); err != nil {
		return fmt.Errorf("no answer to the greeting: %w", err)
	}
	switch answer[0] {
	case raftMagic:
		return nil
	case raftEdition:
		return fmt.Errorf("it refuses %s: its own edition differs: install the same build on all machines of the cluster", name)
	}
	return fmt.Errorf("it refuses %s: %w", name, errStranger)
}

// address is a host:port as a net.Addr.
type address string

func (a address) Network() string { return "tcp" }
func (a address) String() string  { return string(a) }
