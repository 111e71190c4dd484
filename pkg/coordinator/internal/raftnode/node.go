// Package raftnode runs hashicorp/raft for a coordinator, and provides its storage, transport and membership. It knows
// nothing about jobs: the caller supplies the state machine. The coordinators that share one Raft log are called a
// group.
//
// The Raft log, the votes and the snapshots are stored in the coordinator's --data-dir. The node times small writes to
// that directory. If the disk hangs, the node is fenced, which means that it is disconnected from its group, so that
// another node can take over. A single coordinator that cannot write keeps serving reads.
//
//	logstore.go, logfile.go   store the log and Raft's variables in one file: boltfile.go, or journal.go without file locks
//	snapshots.go              keeps two snapshots, in case one is damaged
//	handshake.go              accepts connections only from members of this group with a compatible log version
//	transport.go              limits the size of messages, so that a slow follower can catch up
//	ballot.go                 keeps a node that has lost its log from voting unsafely
//	bootstrap.go, members.go  manage the initial and the current members
//	change.go                 adds and removes members
//	addresses.go, move.go     track the members' addresses, which may change
//	timeouts.go               adapts Raft's timeouts to the disk's latency
//	fence.go                  disconnects a node whose disk hangs
//	alone.go                  lets the only voter serve reads while it cannot write
//	recover.go                lets one node continue alone after the quorum is permanently lost
//	former.go                 stops members that return after such a recovery, or after they were removed
//	returned.go               detects that the data directory may have been rolled back to an older state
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
	// RPCTimeout is the timeout for one Raft message between nodes.
	RPCTimeout = 2 * time.Second
	// MaxRoundTrip is the longest supported network round trip between members. Opening a connection takes three round
	// trips, which must fit into RPCTimeout.
	MaxRoundTrip = RPCTimeout / 4
	// CallTimeout is the timeout for a gRPC call to another member. It includes the time to open a connection.
	CallTimeout = RPCTimeout + MaxRoundTrip
)

// Config holds the settings of a node. The fields without a comment are documented in coordinator.Config, under the
// same names.
type Config struct {
	ID, Advertise, DataDir string
	OtherDirs              []string // OtherDirs lists further directories whose disks are watched for hangs, like DataDir.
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
	Listener net.Listener       // Listener delivers the incoming connections that Node.Admit has accepted.
	TLS      func() *tls.Config // TLS returns the configuration for a new outgoing connection, or nil without TLS.
	Dialer   secure.Dialer      // nil means TCP
	Revoked  *secure.RevocationList
	// MembersAt asks another node for its list of the group's members. It returns nil if that node does not respond.
	MembersAt func(ctx context.Context, id, address string) Peers
	// ClusterAt asks another node for the id of its cluster. It returns "" if that node knows none, or does not answer.
	ClusterAt func(ctx context.Context, id, address string) string
	// Cluster returns the id of the cluster, or "" while this node does not know it.
	Cluster func() string
	// Claimed is called when a node of another cluster mistakes this node for one of its members. The argument is that
	// node's address.
	Claimed func(by string)
	// LogVersion returns the version of the log format that another node must support to replicate this node's log.
	LogVersion func() uint32
}

// Node is one member of a Raft group.
type Node struct {
	*raft.Raft // the running Raft instance; nil until Start is called

	conf      Config
	log       *zap.Logger
	fsm       *replayFSM
	store     *logStore
	snapshots *snapshotStore
	members   addressBook
	changing  chan struct{} // changing is a semaphore that serializes changes of the members and their addresses.
	network   Network
	streams   *streamLayer
	transport transport
}

// Open opens and verifies the storage in conf.DataDir. If there is no log yet, it bootstraps a new group, unless
// conf.Join is set. The caller must Close the node.
func Open(conf Config) (n *Node, err error) {
	n = &Node{conf: conf, log: conf.Log, changing: make(chan struct{}, 1), members: addressBook{self: conf.ID, advertise: conf.Advertise, given: conf.Peers}}
	n.snapshots, err = openSnapshots(conf.DataDir, n.log)
	if err != nil {
		return nil, err
	}
	n.store, err = openLogStore(conf.DataDir, conf.NoSync, n.bootstrap)
	if err != nil {
		return nil, err
	}
	if err := errors.Join(n.store.checkCommands(conf.CheckCommand), n.snapshots.repair(n.store)); err != nil {
		return nil, errors.Join(fmt.Errorf("cannot read the data directory %s: %w", conf.DataDir, err), n.store.close())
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
		// Send one request at a time. With several in flight, a leader that learns of a newer term may block forever
		// while sending the next one, and raft.Shutdown would then hang too.
		MaxRPCsInFlight:       1,
		ServerAddressProvider: &n.members,
	}), n.store, len(n.conf.Peers), n.groupExists)
	n.store.compactable = n.snapshots.compactable
	n.fsm = &replayFSM{FSM: n.conf.FSM}
	n.Raft, err = raft.NewRaft(n.raftConfig(), n.fsm, n.store, n.store, n.snapshots, n.transport)
	if err != nil {
		return fmt.Errorf("cannot start Raft from the data directory %s: %w", n.conf.DataDir, err)
	}
	// The only voter may apply its existing log without waiting for an election.
	if n.Alone() {
		n.fsm.allow(n.AppliedIndex(), n.LastIndex())
	}
	if err := n.openGroup(); err != nil {
		return errors.Join(err, n.Shutdown().Error())
	}
	n.store.retryWrites.Store(true)
	if n.Alone() { // The only voter has no other leader to wait for, so it starts the election immediately.
		n.campaign()
	}
	return nil
}

func (n *Node) raftConfig() *raft.Config {
	conf := raft.DefaultConfig()
	conf.LocalID = raft.ServerID(n.conf.ID)
	conf.HeartbeatTimeout = n.conf.ElectionTimeout
	conf.ElectionTimeout = campaignFactor * n.conf.ElectionTimeout
	// Use the longest leader lease that Raft allows, which is the heartbeat timeout. Subtract a margin, because
	// Node.campaign later shortens the heartbeat timeout slightly.
	conf.LeaderLeaseTimeout = n.conf.ElectionTimeout - time.Millisecond
	// CommitTimeout determines how soon an idle follower learns that an entry is committed.
	conf.CommitTimeout = 100 * time.Millisecond
	conf.SnapshotInterval = 30 * time.Second
	conf.SnapshotThreshold = 2048
	conf.TrailingLogs = 1024
	conf.BatchApplyCh = true // Batch the proposals, so that reports from many workers are committed with few disk writes.
	conf.NoLegacyTelemetry = true
	conf.Logger = raftLogger(n.log)
	return conf
}

// Dial connects to another node and performs the TLS handshake, if TLS is enabled. It does not perform the Raft
// handshake.
func (n *Node) Dial(ctx context.Context, address string) (net.Conn, error) {
	return n.streams.dial(ctx, address)
}

// Log returns the store that holds this node's Raft log.
func (n *Node) Log() raft.LogStore { return n.store }

// Variables returns a key-value store for small values. They are kept in the same file as the Raft log.
func (n *Node) Variables() raft.StableStore { return n.store }

// Disk returns the watchdog that detects when this node's disk hangs. The caller must run it.
func (n *Node) Disk() *machine.DiskWatch { return &n.store.disk }

// WriteError returns an error if the disk hangs, or the last write to the log failed.
func (n *Node) WriteError() error { return cmp.Or(n.Disk().Err(), n.store.failure()) }

// SetWriteError simulates a failed disk write in tests. [Node.WriteError] returns the given error until the next write
// ends.
func (n *Node) SetWriteError(cause error) { n.store.failed.Store(&cause) }

// StopWrites makes all further writes return immediately, so that Shutdown does not block on a full disk.
func (n *Node) StopWrites() { n.store.stop() }

// Close closes the transport and the storage.
func (n *Node) Close() (err error) {
	if n.streams != nil {
		n.transport.CloseStreams()
		err = n.transport.Close()
	}
	return errors.Join(err, n.store.close())
}
