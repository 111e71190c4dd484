package filestore

import (
	"bytes"
	"context"
	"errors"

	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/storage/backupfile"
	"github.com/lockstep-ml/lockstep/pkg/cluster"
)

// Backup returns a state, with the lists of files of its datasets; see backupfile.State.Pack.
func (s *Store) Backup(ctx context.Context, state *cluster.State, forStrictReader bool) (_ []byte, err error) {
	var saved backupfile.State
	if saved.Snapshot, err = state.Snapshot(); err != nil {
		return nil, err
	}
	for _, d := range state.DataSets() { // any may get labels later
		for _, v := range d.Versions {
			if list, err := s.Blobs.FetchList(ctx, v.Root, s.sources(nil), 0); err == nil { // CopiedLabels allows for a lost one
				saved.Lists = append(saved.Lists, list)
			}
		}
	}
	return saved.Pack(forStrictReader)
}

// Unpack returns the state of a backup, and stores its lists of files. They may be evicted until the state names them.
func (s *Store) Unpack(ctx context.Context, file []byte) (*cluster.State, error) {
	saved, err := backupfile.Unpack(file)
	if err != nil {
		return nil, err
	}
	for _, list := range saved.Lists {
		if list == nil {
			return nil, errors.New("a list of files is null")
		}
		if _, err := s.Blobs.PutList(ctx, list.Root, list.Files); err != nil {
			s.log.Warn("cannot restore the list of files of a dataset", zap.String("root", list.Root), zap.Error(err))
		}
	}
	return cluster.Restore(bytes.NewReader(saved.Snapshot))
}
