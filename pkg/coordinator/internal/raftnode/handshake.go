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

// Every Raft connection begins with a handshake. The connecting node sends raftMagic, the length of its greeting in one
// byte, and the greeting:
//
//	c1=10.0.0.1:7400 edition 7 log 3 cluster ID to c2
//
// The greeting consists of the sender's PeerName, the id of its cluster if it knows that, and the id of the node that
// it wants to reach. A node that announces a new address appends movedMark. The response is a single byte: raftMagic to
// accept the connection, or one of the other codes below to refuse it.
const (
	raftMagic     = mux.RaftMagic
	raftStranger  = 'X'
	raftEdition   = 'E'
	raftCluster   = 'C'
	raftCallee    = 'N'
	raftCopy      = 'D'
	raftForgotten = 'F'
	raftRemoved   = 'O'

	editionMark = " edition "
	clusterMark = " cluster "
	calleeMark  = " to "
	movedMark   = " moved"
)

// MaxName is the maximum length of a PeerName in bytes.
const MaxName = 255

// refusal converts a handshake response code to an error, or to nil for raftMagic. The messages are worded so that both
// sides can log them.
func refusal(answer byte) error {
	switch answer {
	case raftMagic:
		return nil
	case raftEdition:
		// A leader accepts only workers with its own protocol version, so electing a node with another protocol would
		// disconnect all workers. A follower with an older log version would stop at the first entry that it cannot
		// read.
		return errors.New("the two coordinators have different protocol or log versions: install the same build on all machines of the cluster")
	case raftCluster:
		return errors.New("the two coordinators belong to different clusters: stop the one that was reinstalled, and start it with --join and an empty data directory")
	case raftCallee:
		return errors.New("the connection was meant for one coordinator, but a different one now has that address. " +
			"Start the missing coordinator at its new address")
	case raftCopy:
		return errors.New("two coordinators with the same name are running at different addresses: stop the one that has the older copy of the data")
	case raftForgotten:
		return errForgotten
	case raftRemoved:
		return errRemoved
	}
	return errors.New("the connecting coordinator is not a member of this cluster, and is not listed in --peers. " +
		"Run `lockstep nodes` to see the members")
}

// Peers maps the ids of the group's nodes to their addresses.
type Peers map[string]string

// greeting is the parsed handshake message, in which a connecting node identifies itself.
type greeting struct {
	name, id, address, cluster, callee string
	moved                              bool
}

func parseGreeting(text string) (g greeting) {
	var rest string
	text, g.moved = strings.CutSuffix(text, movedMark)
	g.name, rest, _ = strings.Cut(text, clusterMark)
	g.cluster, g.callee, _ = strings.Cut(rest, calleeMark)
	peer, _, _ := strings.Cut(g.name, editionMark)
	if i := strings.LastIndexByte(peer, '='); i >= 0 {
		g.id, g.address = peer[:i], peer[i+1:]
	}
	return g
}

// PeerName returns the name that a node sends in the handshake. The format must not change, because release 0.7
// compares the whole string. That release calls the protocol version an "edition".
func PeerName(id, address string, logVersion uint32) string {
	return fmt.Sprintf("%s=%s edition %d log %d", id, address, buildinfo.Protocol, logVersion)
}

// compatible reports whether the peer uses this program's protocol version, and a log version that this program can
// read. A peer with an older log version than the cluster's is accepted: it may just be behind, and it cannot win an
// election.
func (g greeting) compatible() bool {
	for version := uint32(buildinfo.BaseLogVersion); version <= buildinfo.LogVersion; version++ {
		if g.name == PeerName(g.id, g.address, version) {
			return true
		}
	}
	return false
}

// Admit completes the handshake of an incoming connection. It is a mux.Admitter.
//
// Admit refuses peers that do not belong to this group, which Raft itself does not check. Otherwise a node of another
// group, which had a member at this address before, could overwrite this node's state.
func (n *Node) Admit(conn net.Conn) (peer string, err error) {
	var length [1]byte
	if _, err := io.ReadFull(conn, length[:]); err != nil {
		return "", err
	}
	name := make([]byte, length[0])
	if _, err := io.ReadFull(conn, name); err != nil {
		return "", err
	}
	g := parseGreeting(string(name))
	answer := n.check(g)
	if (answer == raftStranger || answer == raftCopy) && n.forgot(g) {
		answer = raftForgotten
	} else if answer == raftStranger && n.removed(g) {
		answer = raftRemoved
	}
	_, err = conn.Write([]byte{answer})
	return string(name), errors.Join(refusal(answer), err)
}

// check decides whether to accept a connecting peer, and returns the response code.
//
// It may have to accept a peer that is missing from this node's list of members, because the current leader may have
// joined the group without this node's knowledge. That happens if this node was down at the time, or if it is new and
// has only an old snapshot.
func (n *Node) check(g greeting) byte {
	known, own := n.Members(), n.network.Cluster()
	identified, given := own != "" && g.cluster != "", n.conf.Peers[g.id] == g.address
	// A member that was removed while it was down still tries to connect. If a new member has reused its id, the former
	// member must not be mistaken for the new one, or it would vote in the new member's place.
	former := !g.moved && n.members.removed(g.id, g.address)
	switch {
	case g.address == "":
		return raftStranger
	case identified && g.cluster != own:
		n.network.Claimed(g.address)
		return raftCluster
	case !g.compatible():
		return raftEdition
	case g.callee != "" && g.callee != n.conf.ID:
		return raftCallee
	case known[g.id] == g.address:
		return raftMagic
	case known[g.id] != "" && g.id != n.conf.ID && (identified || given) && !former:
		return n.checkMove(g, known[g.id])
	case given && n.conf.Join && known[n.conf.ID] == "", n.vouched(known, g):
		return raftMagic
	}
	return raftStranger
}

// checkMove handles a known member that connects with a new address. It accepts the new address, unless a process with
// the same id is still running at the old one.
func (n *Node) checkMove(g greeting, old string) byte {
	if n.runsAt(g.id, old) {
		return raftCopy
	}
	n.members.heard(g.id, g.address)
	return raftMagic
}

// runsAt reports whether the member with the given id is running at address.
func (n *Node) runsAt(id, address string) bool {
	// Finish well before the peer's handshake times out after RPCTimeout.
	ctx, cancel := context.WithTimeout(context.Background(), RPCTimeout/2)
	defer cancel()
	return n.network.MembersAt(ctx, id, address)[id] == address
}

// vouched reports whether any other member confirms that the connecting peer belongs to the group.
func (n *Node) vouched(members Peers, g greeting) bool {
	const timeout = RPCTimeout / 2 // Finish well before the peer's handshake times out after RPCTimeout.
	return n.anyOther(members, timeout, func(ctx context.Context, id, address string) bool {
		return n.network.MembersAt(ctx, id, address)[g.id] == g.address
	})
}

// anyOther runs the given query concurrently for all members except this node, and reports whether any of them returns
// true within the timeout.
func (n *Node) anyOther(members Peers, timeout time.Duration, ask func(ctx context.Context, id, address string) bool) bool {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	var asking sync.WaitGroup
	var yes atomic.Bool
	for id, address := range members {
		if id != n.conf.ID {
			asking.Go(func() {
				if ask(ctx, id, address) {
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
	cluster       func() string
	logVersion    func() uint32
	tls           func() *tls.Config // tls returns the configuration for a new connection, or nil without TLS.
	dialer        secure.Dialer      // nil means TCP
	revoked       *secure.RevocationList
	// dismissed receives a value when a peer reports that this node is no longer a member. Its capacity is 1.
	dismissed chan dismissal
}

// Addr returns the advertised address, by which the other nodes know this one.
func (s *streamLayer) Addr() net.Addr { return address(s.advertise) }

// Dial opens a Raft connection to another node. target is the node's address, optionally followed by calleeMark and the
// node's id.
func (s *streamLayer) Dial(target raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	to, id, _ := strings.Cut(string(target), calleeMark)
	return s.call(ctx, id, strings.TrimSpace(to))
}

// call opens a Raft connection to the node with the given id and address, and performs the handshake within the
// deadline of ctx.
func (s *streamLayer) call(ctx context.Context, id, to string) (net.Conn, error) {
	conn, err := s.dial(ctx, to)
	if err != nil {
		return nil, fmt.Errorf("coordinator at %s: %w", to, err)
	}
	deadline, _ := ctx.Deadline()
	if err = conn.SetDeadline(deadline); err == nil {
		err = s.handshake(conn, id)
	}
	if removed := errors.Is(err, errRemoved); removed || errors.Is(err, errForgotten) {
		select {
		case s.dismissed <- dismissal{to, removed}:
		default:
		}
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
	conn, err := secure.Direct(secure.Config{Dialer: s.dialer}).DialContext(ctx, "tcp", to)
	conf := s.tls()
	if err != nil || conf == nil {
		return conn, err
	}
	conf.ServerName, _, err = net.SplitHostPort(to)
	if err == nil {
		secured := tls.Client(conn, conf)
		if err = secured.HandshakeContext(ctx); err == nil {
			s.revoked.Watch(secured)
			return secured, nil
		}
	}
	conn.Close()
	return nil, err
}

// handshake sends the greeting, and waits until the other node accepts it.
func (s *streamLayer) handshake(conn net.Conn, callee string) error {
	name := PeerName(s.id, s.advertise, s.logVersion())
	text := name
	for _, part := range []string{clusterMark + s.cluster(), calleeMark + callee} {
		if len(text)+len(part) > MaxName { // Omit the optional parts if a long name leaves no space for them.
			break
		}
		text += part
	}
	if _, err := conn.Write(append([]byte{raftMagic, byte(len(text))}, text...)); err != nil {
		return err
	}
	var answer [1]byte
	if _, err := io.ReadFull(conn, answer[:]); err != nil {
		return fmt.Errorf("no answer to the handshake: %w", err)
	}
	if err := refusal(answer[0]); err != nil {
		return fmt.Errorf("it refuses the connection from %s: %w", name, err)
	}
	return nil
}

// address is a host:port as a net.Addr.
type address string

func (a address) Network() string { return "tcp" }
func (a address) String() string  { return string(a) }
