package filestore

import (
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
)

// node holds what all parts of a Store share: the local blob store, access to the replicated state, and connections to
// other machines.
type node struct {
	conf   Config
	log    *zap.Logger
	copies copies
	// Blobs is the local blob store. Other packages use it only to access uploads and their file lists.
	Blobs *blobstore.Store
	// CopyEvery is how often this node checks for missing data. CopyTimeout is how long it keeps asking other machines
	// for them. They are fields so that tests can shorten them.
	CopyEvery, CopyTimeout time.Duration
}

func read[T any](n *node, get func(*cluster.State) T) (value T) {
	n.conf.Read(func(s *cluster.State) { value = get(s) })
	return value
}

func (n *node) state() *cluster.State      { return read(n, (*cluster.State).Clone) }
func (n *node) recentJobs() []*cluster.Job { return read(n, (*cluster.State).Recent) }
func (n *node) allJobs() []*cluster.Job    { return read(n, (*cluster.State).Jobs) }

func (n *node) searches() []*cluster.Search { return read(n, (*cluster.State).Searches) }

func (n *node) job(id string) (j *cluster.Job, err error) {
	n.conf.Read(func(s *cluster.State) { j, err = s.Job(id) })
	return j, err
}

func (n *node) leads() bool { return n.conf.Workers() != nil }

// current reports whether this node's replicated state appears to be up to date. That requires a known leader, a
// writable log, and that all entries known to be committed have been applied.
func (n *node) current() bool {
	g := n.conf.Group
	committed := g.CommitIndex()
	return g.LeaderAddress() != "" && committed > 0 && g.AppliedIndex() >= committed && g.WriteError() == nil
}

// sources returns the machines to copy files from, in order of preference: the leader, the other coordinators, and then
// the given workers.
func (n *node) sources(workers []cluster.Member) (all []blobstore.Source) {
	add := func(address string) {
		if address == "" || address == n.conf.Address || slices.ContainsFunc(all, func(s blobstore.Source) bool { return s.Address == address }) {
			return
		}
		if conn, err := n.conf.Dial(address); err == nil {
			all = append(all, blobstore.Source{Address: address, Conn: conn})
		}
	}
	add(n.conf.Group.LeaderAddress())
	for _, address := range n.conf.Group.Members() {
		add(address)
	}
	for _, w := range workers {
		if conn, err := n.conf.DialWorker(w.Worker, w.Address); err == nil {
			all = append(all, blobstore.Source{Address: w.Address, Conn: conn})
		}
	}
	return all
}
