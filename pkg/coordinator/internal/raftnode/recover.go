package raftnode

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"github.com/lockstep-ml/lockstep/internal/transport/secure"
)

// recoveredKey is the key of a flag in the log store that ForgetOthers sets. The flag marks the membership as changed,
// so that --peers no longer has to match the group's members.
const recoveredKey = "forgotten"

// ForgetOthers recovers from the permanent loss of a quorum. It makes a stopped node the only member of its group, and
// replays the node's log into conf.FSM. It returns the time of the last log entry, or zero if that is unknown.
func ForgetOthers(conf Config, dialer secure.Dialer) (lastEntry time.Time, err error) {
	file, err := os.Stat(filepath.Join(conf.DataDir, logFile))
	if err != nil {
		return lastEntry, fmt.Errorf("--data-dir %s does not contain a coordinator's data: %w", conf.DataDir, err)
	}
	if ownedByOther(file) {
		return lastEntry, fmt.Errorf("%s belongs to another user, who could not use the new files: run this command as that user, for example with sudo -u lockstep", conf.DataDir)
	}
	n, err := Open(conf)
	if err != nil {
		return lastEntry, err
	}
	defer n.Close()
	if lastEntry, err = n.forgetOthers(dialer); err != nil {
		return lastEntry, fmt.Errorf("%s: %w", conf.DataDir, err)
	}
	return lastEntry, nil
}

func (n *Node) forgetOthers(dialer secure.Dialer) (lastEntry time.Time, err error) {
	_, unused := raft.NewInmemTransport("")
	group, err := raft.GetConfiguration(n.raftConfig(), n.conf.FSM, n.store, n.store, n.snapshots, unused)
	if err != nil {
		return lastEntry, err
	}
	if err := checkAlone(group.Servers, n.conf.ID, dialer); err != nil {
		return lastEntry, err
	}
	if last, err := n.store.LastIndex(); err == nil && last > 0 {
		var l raft.Log
		if err := n.store.GetLog(last, &l); err != nil {
			return lastEntry, err
		}
		lastEntry = l.AppendedAt
	}
	if err := errors.Join(n.store.Set([]byte(recoveredKey), []byte{1}), n.store.Set([]byte(newLogKey), nil), n.noteFormer(group.Servers),
		n.recordRollback(n.conf.ID+" alone, by --forget-others")); err != nil {
		return lastEntry, err
	}
	only := raft.Configuration{Servers: []raft.Server{{ID: raft.ServerID(n.conf.ID), Address: raft.ServerAddress(n.conf.Advertise)}}}
	err = raft.RecoverCluster(n.raftConfig(), n.conf.FSM, n.store, n.store, n.snapshots, unused, only)
	return lastEntry, err
}

// Load applies the latest snapshot and the whole log of a stopped node to conf.FSM. The data directory stays locked
// until the result is closed.
func Load(conf Config) (io.Closer, error) {
	n, err := Open(conf)
	if err != nil {
		return nil, err
	}
	if err := n.load(); err != nil {
		return nil, errors.Join(err, n.Close())
	}
	return n, nil
}

func (n *Node) load() error {
	_, unused := raft.NewInmemTransport("")
	// GetConfiguration is called for its side effect: it restores the latest snapshot into the FSM.
	_, err := raft.GetConfiguration(n.raftConfig(), n.conf.FSM, n.store, n.store, n.snapshots, unused)
	snapshots, unlisted := n.snapshots.List()
	last, unknown := n.store.LastIndex()
	if err := errors.Join(err, unlisted, unknown); err != nil {
		return err
	}
	state := &replayFSM{FSM: n.conf.FSM, last: last}
	if len(snapshots) > 0 {
		state.applied = snapshots[0].Index
	}
	return state.replay(n.store)
}

// checkAlone returns an error unless the node with the given id is a member of the group, and all other members are
// unreachable.
func checkAlone(group []raft.Server, id string, dialer secure.Dialer) error {
	if !slices.ContainsFunc(group, func(s raft.Server) bool { return string(s.ID) == id }) {
		return fmt.Errorf("this data directory belongs to a cluster that has no coordinator %s. "+
			"Set --id to the name of the coordinator that used the directory", id)
	}
	for _, other := range group {
		if string(other.ID) == id {
			continue
		}
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		conn, err := dialer.DialContext(ctx, "tcp", strings.TrimSpace(string(other.Address)))
		cancel()
		if err == nil {
			conn.Close()
			return fmt.Errorf("coordinator %s still answers at %s: stop it first, or use `lockstep cluster` instead if the cluster still has a quorum", other.ID, other.Address)
		}
	}
	return nil
}
