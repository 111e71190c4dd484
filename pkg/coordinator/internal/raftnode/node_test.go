package raftnode

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/base/buildinfo"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/mux"
)

// patient bounds every wait in the tests. It is far longer than any wait should take.
const patient = 30 * time.Second

func ours() string { return "ours" }

func newestLog() uint32 { return buildinfo.LogVersion }

// startNode starts a group of one, c1, on loopback.
func startNode(t *testing.T) *Node {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	at := l.Addr().String()
	n, err := Open(Config{ID: "c1", Advertise: at, Peers: Peers{"c1": at}, DataDir: t.TempDir(), NoSync: true,
		ElectionTimeout: time.Hour, Log: zap.NewNop(), FSM: &raft.MockFSM{}, CheckCommand: func([]byte) error { return nil }})
	if err != nil {
		t.Fatal(err)
	}
	m := mux.New(l, nil, nil, n.Admit, zap.NewNop())
	if err := n.Start(Network{Listener: m.Raft(), TLS: func() *tls.Config { return nil }, Cluster: ours, LogVersion: newestLog, Claimed: func(string) {}}); err != nil {
		t.Fatal(err)
	}
	served := make(chan error, 1)
	go func() { served <- m.Serve() }()
	t.Cleanup(func() {
		err := errors.Join(n.Shutdown().Error(), n.Close())
		m.Close()
		if err := errors.Join(err, <-served); err != nil {
			t.Error(err)
		}
	})
	return n
}

// A node refuses the log of another group, one of whose nodes used its port before. Both
// sides report why.
func TestRaftOfAnotherGroup(t *testing.T) {
	n := startNode(t)
	at := raft.ServerAddress(n.conf.Advertise)
	unsecured := func() *tls.Config { return nil }
	for _, caller := range []streamLayer{
		{id: "c2", advertise: "127.0.0.1:1"}, {id: "c1", advertise: "127.0.0.1:1"}, {id: "c2", advertise: n.conf.Advertise}, {},
	} {
		caller.tls, caller.cluster = unsecured, ours
		caller.logVersion = newestLog
		_, err := caller.Dial(at, patient)
		if err == nil || !strings.Contains(err.Error(), "it refuses the connection from "+PeerName(caller.id, caller.advertise, newestLog())+": the connecting coordinator is not a member") {
			t.Errorf("coordinator %s at %s: %v", caller.id, caller.advertise, err)
		}
	}
	conn, err := (&streamLayer{id: "c1", advertise: n.conf.Advertise, tls: unsecured, cluster: ours, logVersion: newestLog}).Dial(at, patient)
	if err != nil {
		t.Fatal(err)
	}
	conn.Close()
}

// A node of another edition cannot join, because it would send all workers away if it
// became the leader. Both sides report why.
func TestRaftOfAnotherEdition(t *testing.T) {
	n := startNode(t)
	for name, want := range map[string]byte{
		"c1=" + n.conf.Advertise: raftEdition, // from a build without editions
		fmt.Sprintf("c1=%s edition %d", n.conf.Advertise, buildinfo.Protocol):                                raftEdition, // with a log of version 1
		fmt.Sprintf("c1=%s edition %d log %d", n.conf.Advertise, buildinfo.Protocol+1, buildinfo.LogVersion): raftEdition,
		PeerName("c1", n.conf.Advertise, newestLog()):                                                        raftMagic,
		PeerName("c1", n.conf.Advertise+"0", newestLog()):                                                    raftStranger,

		"c1=" + n.conf.Advertise + " edition 9 log 4":   raftMagic, // from release 0.7
		PeerName("c1", n.conf.Advertise, 3):             raftEdition,
		PeerName("c1", n.conf.Advertise, newestLog()+1): raftEdition,

		PeerName("c1", n.conf.Advertise, newestLog()) + " cluster ours to c1":   raftMagic,
		PeerName("c1", n.conf.Advertise, newestLog()) + " cluster  to c1":       raftMagic,
		PeerName("c1", n.conf.Advertise, newestLog()) + " cluster ours to c2":   raftCallee,
		PeerName("c1", n.conf.Advertise, newestLog()) + " cluster theirs to c1": raftCluster,
	} {
		conn, err := net.Dial("tcp", n.conf.Advertise)
		if err != nil {
			t.Fatal(err)
		}
		conn.SetDeadline(time.Now().Add(patient))
		if _, err := conn.Write(append([]byte{raftMagic, byte(len(name))}, name...)); err != nil {
			t.Fatal(err)
		}
		var answer [1]byte
		if _, err := conn.Read(answer[:]); err != nil || answer[0] != want {
			t.Errorf("%s: answer %q, %v; want %q", name, answer, err, want)
		}
		conn.Close()
	}
	near, theirs := net.Pipe()
	go func() {
		theirs.Read(make([]byte, 1+1+MaxName))
		theirs.Write([]byte{raftEdition})
	}()
	if err := (&streamLayer{id: "c1", advertise: "a:1", cluster: ours, logVersion: newestLog}).handshake(near, "c2"); err == nil || !strings.Contains(err.Error(), "protocol or log versions") {
		t.Errorf("the caller reports %v", err)
	}
}

// A connection ends when the caller stops in the middle of its name.
func TestRaftCallerStops(t *testing.T) {
	n := startNode(t)
	for _, said := range []string{"R", "R\x09c1=1"} {
		conn, err := net.Dial("tcp", n.conf.Advertise)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := conn.Write([]byte(said)); err != nil {
			t.Fatal(err)
		}
		if err := conn.(*net.TCPConn).CloseWrite(); err != nil {
			t.Fatal(err)
		}
		conn.SetReadDeadline(time.Now().Add(patient))
		if _, err := conn.Read(make([]byte, 1)); err != io.EOF {
			t.Errorf("after %q: %v", said, err)
		}
		conn.Close()
	}
}

// Disks may become slow later, and fast again.
func TestElectionTimeoutFollowsTheDisk(t *testing.T) {
	n := startNode(t)
	configured := n.conf.ElectionTimeout
	for _, step := range []struct{ write, want time.Duration }{
		{configured * 3 / 20, configured * 3 / 2}, {time.Hour, maxTimeoutFactor * configured}, {1, configured},
	} {
		n.store.latency.average.Store(int64(step.write))
		n.adaptTimeout()
		if got := n.ReloadableConfig(); got.HeartbeatTimeout != step.want || got.ElectionTimeout != campaignFactor*step.want {
			t.Errorf("with writes of %s the timeouts are %+v, want %s", step.write, got, step.want)
		}
	}
}

// Several requests in flight to one follower can block each other for ever if the
// follower has a newer term, and then Raft cannot shut down.
func TestReplicationIsOneByOne(t *testing.T) {
	n := startNode(t)
	if p, err := n.transport.AppendEntriesPipeline("c1", "127.0.0.1:1"); !errors.Is(err, raft.ErrPipelineReplicationNotSupported) {
		t.Errorf("%v, %v", p, err)
	}
}

func TestOnlyMemberLeadsWithoutWaitingForTheTimeout(t *testing.T) {
	select {
	case <-startNode(t).LeaderCh():
	case <-time.After(patient):
		t.Fatal("the node does not lead")
	}
}

func TestOneVotePerTermAfterAddressesSwap(t *testing.T) {
	conf, store := raft.DefaultConfig(), raft.NewInmemStore()
	conf.LocalID, conf.Logger = "c1", raftLogger(zap.NewNop())
	at, voter := raft.NewInmemTransportWithTimeout("", patient)
	voter.Connect(at, voter)
	r, err := raft.NewRaft(conf, &raft.MockFSM{}, store, store, raft.NewInmemSnapshotStore(), voter)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { r.Shutdown().Error() }()
	for _, id := range []raft.ServerID{"c2", "c3", "c2"} {
		header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(id), Addr: transport{}.EncodePeer(id, "a:1")}
		var vote raft.RequestVoteResponse
		if err := voter.RequestVote("c1", at, &raft.RequestVoteRequest{RPCHeader: header, Term: 5}, &vote); err != nil || vote.Granted != (id == "c2") {
			t.Errorf("%s gets the vote: %t, %v", id, vote.Granted, err)
		}
		if got := (transport{}).DecodePeer(header.Addr); got != "a:1" {
			t.Errorf("the address of %s is %q", id, got)
		}
	}
}
