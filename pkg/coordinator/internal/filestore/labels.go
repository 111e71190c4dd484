package filestore

import (
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/labels"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/pkg/cluster"
)

// CopiedLabels returns the labels of the named datasets that have a file of an upload, and a note for each. A user
// who has a copy of a private file may send it without knowing, as `lockstep verify` does. The job's own dataset is left out.
func (s *Store) CopiedLabels(upload, dataset string) (required string, notes []string, err error) {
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
		if slices.ContainsFunc(d.Versions, func(v cluster.DataVersion) bool {
			files, _ := s.Blobs.Files(v.Root) // none if the dataset is lost
			return slices.ContainsFunc(files, func(f blobstore.File) bool { return sent[f] })
		}) {
			required = labels.Union(required, d.Labels)
			notes = append(notes, fmt.Sprintf("the job has a file of the dataset %s, so only workers with --label %s get it", d.Name, d.Labels))
		}
	}
	return required, notes, nil
}

// filesOf returns the set of the files in a list that are not empty.
func (s *Store) filesOf(list string) (map[blobstore.File]bool, error) {
	files, err := s.Blobs.Files(list)
	set := make(map[blobstore.File]bool, len(files))
	for _, f := range files {
		set[f] = f.Size > 0
	}
	return set, err
}
