package siblings

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/storage/atomicfile"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/raftnode"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/replica"
)

// jobsFile is the file in a data directory that holds the published jobs, as a snapshot of the replicated state.
const jobsFile = "jobs.json"

// Publisher writes a coordinator's jobs to its data directory, for its siblings. It is not safe for concurrent use.
type Publisher struct {
	DataDir string
	State   func() *cluster.State

	written []byte // written summarizes the jobs in the file. It is nil before the file is first written.
}

// Publish rewrites the file if anything has changed that matters to a sibling.
func (p *Publisher) Publish() error {
	state, summary := p.State(), []byte{}
	for _, j := range state.Recent() {
		summary = fmt.Appendln(summary, j.ID, j.Phase, j.Followed, j.Call.Collected, len(j.History), j.Portable().Blobs())
	}
	if p.written != nil && bytes.Equal(summary, p.written) {
		return nil
	}

	snapshot, err := state.Snapshot()
	if err == nil {
		err = atomicfile.WritePrivate(filepath.Join(p.DataDir, jobsFile), snapshot)
	}
	if err != nil {
		return fmt.Errorf("cannot save the list of this run's jobs, which a later run needs to continue them: %w", err)
	}
	p.written = summary
	return nil
}

// Read returns the jobs that a coordinator has published in its data directory, oldest first. It changes nothing there.
func Read(dataDir string) ([]*cluster.Job, error) {
	snapshot, err := os.ReadFile(filepath.Join(dataDir, jobsFile))
	if errors.Is(err, os.ErrNotExist) {
		return readLog(dataDir)
	}
	if err != nil {
		return nil, err
	}
	state, err := cluster.Restore(bytes.NewReader(snapshot))
	if err != nil {
		return nil, err
	}
	return state.Jobs(), nil
}

// readLog returns the jobs in a data directory of release 0.11 or older, which published nothing. It replays a copy of
// the Raft log, because opening a log writes to it, and its coordinator may still be running.
func readLog(dataDir string) ([]*cluster.Job, error) {
	log, err := os.Open(filepath.Join(dataDir, "raft.db"))
	if err != nil {
		return nil, err
	}
	defer log.Close()

	copyDir, err := os.MkdirTemp("", "lockstep-log-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(copyDir)
	err = atomicfile.WriteUnsynced(filepath.Join(copyDir, "raft.db"), func(w io.Writer) error {
		_, err := io.Copy(w, log)
		return err
	})
	if err == nil {
		err = os.CopyFS(filepath.Join(copyDir, "snapshots"), os.DirFS(filepath.Join(dataDir, "snapshots")))
	}
	if err != nil {
		return nil, err
	}

	state := replica.New()
	node, err := raftnode.Load(raftnode.Config{
		ID: "c1", DataDir: copyDir, ElectionTimeout: raftnode.RPCTimeout, Log: zap.NewNop(), NoSync: true,
		FSM: state, CheckCommand: state.CheckEntry,
	})
	if err != nil {
		return nil, err
	}
	return state.Jobs(), node.Close()
}
