package raftnode

import (
	"path/filepath"

	"github.com/lockstep-ml/lockstep/internal/storage/atomicfile"
)

// A node's data may be older than what its cluster had already committed. That can happen after ForgetOthers, or if the
// data directory was restored from a copy. The node detects a copy with an empty marker file, whose creation time
// changes when it is copied. It cannot detect the restore of a whole-disk snapshot, which looks like an ordinary
// restart.

// These are the keys under which the log store tracks whether the data may have been rolled back.
const (
	originKey = "origin" // originKey is the name of the marker file, and the key under which that file's identity is stored.
	// returnedKey holds a description of how the data were rolled back. It is cleared once the group has dealt with the
	// rollback.
	returnedKey = "returned"
)

// checkOrigin detects whether the data directory has been restored from a copy, and records that. It recreates the
// marker file on every start. Otherwise old data that are copied over the directory would still match the existing
// marker.
//
// Errors, such as a full disk, are ignored. They only cause one check to be skipped.
func (n *Node) checkOrigin() {
	path, key := filepath.Join(n.conf.DataDir, originKey), []byte(originKey)
	before, err := n.store.Get(key)
	if len(before) > 0 {
		if fileIdentity(path) != string(before) {
			err = n.recordRollback("a copy of the data of " + n.conf.ID)
		}
		if err == nil {
			// Clear the stored identity before replacing the marker, so that a crash in between is not mistaken for a
			// copy.
			err = n.store.Set(key, nil)
		}
	}
	if err == nil && atomicfile.Write(path, atomicfile.Bytes(nil)) == nil {
		_ = n.store.Set(key, []byte(fileIdentity(path)))
	}
}

func (n *Node) recordRollback(how string) error { return n.store.Set([]byte(returnedKey), []byte(how)) }

// Returned calls the given function if this node's data may have been rolled back to an older state, and passes it a
// description of the cause. Once the function has succeeded, later calls of Returned do nothing.
func (n *Node) Returned(commit func(how string) error) error {
	how, err := n.store.Get([]byte(returnedKey))
	if err != nil || len(how) == 0 {
		return err
	}
	if err := commit(string(how)); err != nil {
		return err
	}
	return n.recordRollback("")
}

// follows reports whether this node is a follower that has caught up with its leader.
func (n *Node) follows() bool {
	_, leader := n.LeaderWithID()
	return leader != "" && string(leader) != n.conf.ID && n.CommitIndex() == n.LastIndex()
}
