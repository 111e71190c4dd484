package filestore

import (
	"bytes"
	"context"
	"errors"
	"slices"

	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/storage/backupfile"
)

// Backup encodes a backup of the given state. The backup includes the large job files and manifests that the state
// refers to, and the file lists of the named datasets.
func (s *Store) Backup(ctx context.Context, state *cluster.State) (_ []byte, err error) {
	var saved backupfile.State
	saved.Snapshot, err = state.Snapshot()
	if err != nil {
		return nil, err
	}
	// Save the file lists of the named datasets. CopiedLabels needs them to recognize uploaded copies of a dataset that
	// is restricted to workers with certain labels. Save the lists of all datasets, because any of them may be
	// restricted later.
	for _, d := range state.DataSets() {
		for _, v := range d.Versions {
			// Skip a list that cannot be fetched. CopiedLabels can cope with a lost list.
			if list, err := s.Blobs.FetchList(ctx, v.Root, s.sources(nil), 0); err == nil {
				saved.Lists = append(saved.Lists, list)
			}
		}
	}
	if err := s.backUpTexts(ctx, state, &saved); err != nil {
		return nil, err
	}
	return saved.Pack()
}

// backUpTexts adds the large job files and manifests that the state refers to. If one cannot be read, its job is marked
// as incomplete in the backup.
func (s *Store) backUpTexts(ctx context.Context, state *cluster.State, to *backupfile.State) error {
	added := map[cluster.Blob]bool{}
	for _, t := range textsOf(state.Jobs(), state.Searches()) {
		if added[t.Blob] {
			continue
		}
		switch text, err := s.Text(ctx, nil, t.Blob); {
		case ctx.Err() != nil:
			return ctx.Err()
		case err != nil:
			s.log.Warn("could not read a job file, so the backup does not contain it", zap.String("job", t.id), zap.Error(err))
			to.Incomplete = append(to.Incomplete, t.id)
		default:
			added[t.Blob] = true
			to.Texts.Add(text)
		}
	}
	to.Incomplete = slices.Compact(to.Incomplete)
	return nil
}

// Unpack decodes a backup, stores the datasets' file lists that it contains, and returns the cluster state from the
// backup. The lists may be evicted until the replicated state refers to them.
//
// If the callback accepts that state by returning nil, Unpack also replicates the backup's large job files and
// manifests, including those that an earlier release kept inside the state. These files are protected from deletion for
// leaseTime.
func (s *Store) Unpack(ctx context.Context, file []byte, accept func(*cluster.State) error) (*cluster.State, error) {
	saved, err := backupfile.Unpack(file)
	if err != nil {
		return nil, err
	}
	for _, list := range saved.Lists {
		if list == nil {
			return nil, errors.New("it is damaged: the file list of a dataset is missing")
		}
		if _, err := s.Blobs.PutList(ctx, list.Root, list.Files); err != nil {
			s.log.Warn("cannot restore the list of files of a dataset", zap.String("root", list.Root), zap.Error(err))
		}
	}
	state, err := cluster.Restore(bytes.NewReader(saved.Snapshot))
	if err == nil {
		err = accept(state)
	}
	if err != nil {
		return nil, err
	}
	if err := s.moveTexts(ctx, state, func(op cluster.Op) (string, error) { return state.Apply(cluster.Command{Op: op}) }); err != nil {
		s.log.Warn("could not move large job files to disk, so they stay in memory for now", zap.Error(err))
	}
	w := s.newTextWriter()
	if err := saved.Texts.Each(func(text []byte) error { _, err := w.add(ctx, text); return err }); err != nil {
		return nil, err
	}
	return state, w.flush(ctx)
}
