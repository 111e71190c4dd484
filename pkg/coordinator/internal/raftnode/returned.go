package raftnode

import (
	"path/filepath"

	"github.com/lockstep-ml/lockstep/internal/storage/atomicfile"
)

// A node knows that its data may have gone back in time after ForgetOthers, and if they are a copy. It recognizes a
// copy by an empty file, which the file system then has created anew. A snapshot of a whole disk looks like a restart.

// Variables of the log store.
const (
	originKey   = "origin"   // identifies the file of this name
	returnedKey = "returned" // how the data went back, until the group knows
)

// checkOrigin notes if the data directory is a copy. It creates the file anew, because copying old data over
// the directory would keep it. A failure, as on a full disk, only costs one such check.
func (n *Node) checkOrigin() {
	path, key := filepath.Join(n.conf.DataDir, originKey), []byte(originKey)
	before, err := n.store.Get(key)
	if len(before) > 0 {
		if fileIdentity(path) != string(before) {
			err = n.noteReturn("a copy of the data of " + n.conf.ID)
		}
		if err == nil {
			err = n.store.Set(key, nil) // so that a crash does not look like a copy
		}
	}
	if err == nil && atomicfile.Write(path, atomicfile.Bytes(nil)) == nil {
		_ = n.store.Set(key, []byte(fileIdentity(path)))
	}
}

func (n *Node) noteReturn(how string) error { return n.store.Set([]byte(returnedKey), []byte(how)) }

// Returned calls commit if this node's data may have gone back in time, until that has once succeeded.
func (n *Node) Returned(commit func(how string) error) error {
	how, err := n.store.Get([]byte(returnedKey))
	if err != nil || len(how) == 0 {
		return err
	}
	if err := commit(string(how)); err != nil {
		return err
	}
	return n.noteReturn("")
}

// follows reports whether this node has caught up with another leader, whose state then is the one that counts.
func (n *Node) follows() bool {
	_, leader := n.LeaderWithID()
	return leader != "" && string(leader) != n.conf.ID && n.CommitIndex() == n.LastIndex()
}
