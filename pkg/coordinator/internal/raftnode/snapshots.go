package raftnode

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"
)

// snapshotsKept is the number of snapshots on disk.
const snapshotsKept = 2

// snapshotStore holds the Raft snapshots in a data directory. If the newest snapshot is damaged, the state can be
// restored from the previous one, because the log keeps all entries since that older snapshot.
type snapshotStore struct {
	raft.SnapshotStore
	dir string
	log *zap.Logger
}

func openSnapshots(dir string, log *zap.Logger) (*snapshotStore, error) {
	s, err := raft.NewFileSnapshotStoreWithLogger(filepath.Clean(dir), snapshotsKept, raftLogger(log))
	if err != nil {
		return nil, fmt.Errorf("cannot open the Raft snapshots in %s: %w", dir, err)
	}
	return &snapshotStore{SnapshotStore: s, dir: dir, log: log}, nil
}

// compactable returns the index up to which log entries may be deleted, which is the index of the oldest snapshot. It
// returns 0 until there are two snapshots, because a single one may turn out to be damaged.
func (ss *snapshotStore) compactable() uint64 {
	all, err := ss.List()
	if err != nil || len(all) < snapshotsKept {
		return 0
	}
	return all[len(all)-1].Index
}

// repair removes damaged snapshots, provided that the state can be restored from an older snapshot and the log.
// Otherwise it returns an error with instructions for the operator.
func (ss *snapshotStore) repair(log *logStore) error {
	all, err := ss.List()
	if err != nil {
		return err
	}
	var bad []*raft.SnapshotMeta
	base := uint64(0)
	for _, s := range all {
		_, file, err := ss.Open(s.ID)
		if err == nil {
			base = s.Index
			err = file.Close()
		}
		if err == nil {
			break
		}
		bad = append(bad, s)
	}
	if err := log.checkContiguous(base); err != nil {
		return damaged(fmt.Sprintf("%v after the newest intact snapshot", err))
	}
	for _, s := range bad {
		ss.log.Warn("removing a damaged snapshot; the state is restored from an older one and the log", zap.String("snapshot", s.ID), zap.Uint64("from", base))
		if err := os.RemoveAll(filepath.Join(ss.dir, "snapshots", s.ID)); err != nil {
			return err
		}
	}
	return nil
}
