package filestore

import (
	"context"
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/labels"
	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
)

// CopiedLabels keeps copies of restricted data from reaching the wrong workers. A named dataset can be restricted to
// workers with certain labels, and a user may upload one of its files without noticing, as `lockstep verify` does.
//
// CopiedLabels returns the labels of all datasets that share a file with the upload, and a note for the user about
// each. The job must require these labels. The job's own named dataset, given as dataset, is not checked.
func (s *Store) CopiedLabels(ctx context.Context, upload, dataset string) (required string, notes []string, err error) {
	var sent map[blobstore.File]bool
	for _, d := range s.state().DataSets() {
		own := slices.ContainsFunc(d.Versions, func(v cluster.DataVersion) bool { return cluster.DataRef(d.Name, v.Number) == dataset })
		if d.Labels == "" || own {
			continue
		}
		if sent == nil {
			if sent, err = s.filesOf(upload); err != nil {
				return "", nil, err
			}
		}
		if note := s.copiedFrom(ctx, d, sent); note != "" {
			required, notes = labels.Union(required, d.Labels), append(notes, note)
		}
	}
	return required, notes, nil
}

// copiedFrom returns a note for the user if any of the given uploaded files also belongs to the named dataset d, and ""
// otherwise.
//
// The file list of a dataset version may be lost, for example after restoring a backup of an earlier release. In that
// case, any file whose size would fit that version is assumed to belong to it.
func (s *Store) copiedFrom(ctx context.Context, d *cluster.DataSet, sent map[blobstore.File]bool) (note string) {
	for _, v := range d.Versions {
		list, err := s.Blobs.FetchList(ctx, v.Root, s.sources(nil), 0)
		if err == nil {
			if slices.ContainsFunc(list.Files, func(e blobstore.Entry) bool { return sent[e.File] }) {
				return fmt.Sprintf("the job uses a file of the restricted dataset %s, so only workers with --label %s may run it", d.Name, d.Labels)
			}
			continue
		}
		for f, counts := range sent {
			if counts && (f.Size == v.Bytes || f.Size < v.Bytes && v.Files > 1) {
				note = fmt.Sprintf("warning: the job may contain a file of the restricted dataset %s, so only workers with --label %s may run it. The cluster cannot check, because it has lost that dataset's files. "+
					"If the job contains none of them, submit it again after `lockstep data add %s PATH` or `lockstep data remove %[1]s`", cluster.DataRef(d.Name, v.Number), d.Labels, d.Name)
				break
			}
		}
	}
	return note
}

// filesOf returns the files in the given file list as a set. Empty files map to false.
func (s *Store) filesOf(list string) (map[blobstore.File]bool, error) {
	files, err := s.Blobs.Files(list)
	set := make(map[blobstore.File]bool, len(files))
	for _, f := range files {
		set[f] = f.Size > 0
	}
	return set, err
}
