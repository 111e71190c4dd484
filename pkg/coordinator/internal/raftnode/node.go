// Package raftnode runs hashicorp/raft for a coordinator: its storage, transport and membership. It
// knows nothing of jobs; the caller gives it the state machine.
//
//	logstore.go, logfile.go   the log and Raft's variables, in one file: boltfile.go, or journal.go without file locks
//	snapshots.go              two snapshots, so that one may be damaged
//	handshake.go              admits only members of this group whose log this node reads
//	transport.go              bounds messages, so that a slow follower catches up
//	ballot.go                 keeps a node that has lost its log out of elections
//	bootstrap.go, members.go  the first and the current members
//	change.go                 adds and removes members
//	addresses.go, move.go     where the members are, and how they change their addresses
//	timeouts.go               Raft's timeouts, which grow with the disk's latency
//	fence.go                  disconnects a node whose disk hangs
//	alone.go                  lets the only voter answer reads while it cannot write
//	recover.go                continues alone after the quorum is lost for good
//	former.go                 stops the others if they return after that, and those that were removed
//	returned.go               notices that the data have gone back in time
//
// A Node is opened, started, shut down and closed, in that order.
package raftnode

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
)

const (
	// RPCTimeout bounds one message between nodes.
	RPCTimeout = 2 * time.Second
	// MaxRoundTrip is the longest supported round trip between members. A connection takes three within RPCTimeout.
	MaxRoundTrip = RPCTimeout / 4
	// CallTimeout bounds a gRPC call to another member, which may have to connect first.
	CallTimeout = RPCTimeout + MaxRoundTrip
)

// Config holds the settings of a node. coordinator.Config explains those of the same name.
type Config struct {
	ID, Advertise, DataDir string
	OtherDirs              []string // whose disks must not hang either
	Peers                  Peers
	Join                   bool
	ElectionTimeout        time.Duration
	Log                    *zap.Logger
	Faults                 machine.Faults
	NoSync                 bool // skips fsync, for tests

	FSM raft.FSM
	// CheckCommand returns an error for a command that FSM cannot decode.
	CheckCommand func([]byte) error
}

// Network connects a node with the others.
type Network struct {
	Listener net.Listener       // of connections that Admit has accepted
	TLS      func() *tls.Config // for the next outgoing connection; a nil result means no TLS
	Dialer   secure.Dialer      // nil means TCP
	Revoked  *secure.RevocationList
	// MembersAt asks another node for the members that it knows. It returns nil if that node does not answer.
	MembersAt func(ctx context.Context, id, address string) Peers
	// ClusterAt asks another node for the id of its cluster. It returns "" if that node knows none, or does not answer.
	ClusterAt func(ctx context.Context, id, address string) string
	// Cluster returns the id of the cluster, or "" while this node does not know it.
	Cluster func() string
	// Claimed is told the address of a node of another cluster that expects one of its members at this one's.
	Claimed func(by string)
	// LogVersion returns the version that a node must read to copy the log of this one.
	LogVersion func() uint32
}

// Node is one member of a Raft group.
type Node struct {
	*raft.Raft // nil until Start

	conf      Config
	log       *zap.Logger
	fsm       *replayFSM
	store     *logStore
	snapshots *snapshotStore
	members   addressBook
	changing  chan struct{} // see beginChange
	network   Network
	streams   *streamLayer
	transport transport
}

// Open opens and checks the storage in conf.DataDir. Without a log there, it bootstraps a new group
// unless conf.Join is set. The caller must Close the node.
func Open(conf Config) (n *Node, err error) {
	n = &Node{conf: conf, log: conf.Log, changing: make(chan struct{}, 1), members: addressBook{self: conf.ID, advertise: conf.Advertise, given: conf.Peers}}
	if n.snapshots, err = openSnapshots(conf.DataDir, n.log); err != nil {
		return nil, err
	}
	if n.store, err = openLogStore(conf.DataDir, conf.NoSync, n.bootstrap); err != nil {
		return nil, err
	}
	if err := errors.Join(n.store.checkCommands(conf.CheckCommand), n.snapshots.repair(n.store)); err != nil {
		return nil, errors.Join(fmt.Errorf("read %s: %w", conf.DataDir, err), n.store.close())
	}
	n.checkOrigin()
	n.store.faults = conf.Faults
	n.store.disk = machine.DiskWatch{Dirs: append([]string{conf.DataDir}, conf.OtherDirs...), Faults: conf.Faults, NoSync: conf.NoSync}
	n.measureDisk()
	return n, nil
}

// Start starts Raft. If it succeeds, the caller must call Shutdown before Close.
func (n *Node) Start(network Network) (err error) {
	if err := n.checkDismissed(); err != nil {
		return err
	}
	n.network = network
	n.streams = &streamLayer{Listener: network.Listener, id: n.conf.ID, advertise: n.conf.Advertise, tls: network.TLS, revoked: network.Revoked, dialer: network.Dialer, cluster: network.Cluster,
		logVersion: network.LogVersion, dismissed: make(chan dismissal, 1)}
	n.transport = newTransport(raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Stream:  fence{n.streams, n.Disk()},
		MaxPool: 3, Timeout: RPCTimeout, Logger: raftLogger(n.log),
		// Send one request at a time. With several in flight, a leader that learns of a newer
		// term may wait for ever to send the next one, and raft.Shutdown waits for the leader.
		MaxRPCsInFlight:       1,
		ServerAddressProvider: &n.members,
	}), n.store, len(n.conf.Peers), n.groupExists)
	n.store.compactable = n.snapshots.compactable
	n.fsm = &replayFSM{FSM: n.conf.FSM}
	if n.Raft, err = raft.NewRaft(n.raftConfig(), n.fsm, n.store, n.store, n.snapshots, n.transport); err != nil {
		return fmt.Errorf("start Raft from %s: %w", n.conf.DataDir, err)
	}
	if n.Alone() {
		n.fsm.allow(n.AppliedIndex(), n.LastIndex())
	}
	if err := n.openGroup(); err != nil {
		return errors.Join(err, n.Shutdown().Error())
	}
	n.store.waits.Store(true)
	if n.Alone() { // there is no leader to wait for
		n.campaign()
	}
	return nil
}

func (n *Node) raftConfig() *raft.Config {
	conf := raft.DefaultConfig()
	conf.LocalID = raft.ServerID(n.conf.ID)
	conf.HeartbeatTimeout = n.conf.ElectionTimeout
	conf.ElectionTimeout = campaignFactor * n.conf.ElectionTimeout
	conf.LeaderLeaseTimeout = n.conf.ElectionTimeout - time.Millisecond // the most that Raft allows, also after campaign
	conf.CommitTimeout = 100 * time.Millisecond                         // how late an idle follower learns what is committed
	conf.SnapshotInterval = 30 * time.Second
	conf.SnapshotThreshold = 2048
	conf.TrailingLogs = 1024
	conf.BatchApplyCh = true // commits what many workers report at once with few writes
	conf.NoLegacyTelemetry = true
	conf.Logger = raftLogger(n.log)
	return conf
}

// Dial connects to another node up to the TLS handshake, without joining its Raft.
func (n *Node) Dial(ctx context.Context, address string) (net.Conn, error) {
	return n.streams.dial(ctx, address)
}

// Log returns the stored log.
func (n *Node) Log() raft.LogStore { return n.store }

// Variables returns a store for small values that last as long as the log.
func (n *Node) Variables() raft.StableStore { return n.store }

// Disk returns the watch of this node's disk. The caller must run it.
func (n *Node) Disk() *machine.DiskWatch { return &n.store.disk }

// WriteError returns an error if the disk hangs, or the last write to the log failed.
func (n *Node) WriteError() error { return cmp.Or(n.Disk().Err(), n.store.failure()) }

// SetWriteError makes WriteError return cause until the next write ends. It is for tests.
func (n *Node) SetWriteError(cause error) { n.store.failed.Store(&cause) }

// StopWrites makes all writes return at once, so that Shutdown does not wait for a full disk.
func (n *Node) StopWrites() { n.store.stop() }

// Close closes the transport and the storage.
func (n *Node) Close() (err error) {
	if n.streams != nil {
		n.transport.CloseStreams()
		err = n.transport.Close()
	}
	return errors.Join(err, n.store.close())
}
