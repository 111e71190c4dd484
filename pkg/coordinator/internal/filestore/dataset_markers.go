package filestore

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
)

// datasetMarkers records on disk which dataset versions this node may have files of. A node that was down while a
// version was removed uses these markers to find the files to delete.
//
// Each marker is a file in dir. Its name is the version's cluster.DataRef, and its content is the id of the version's
// file list. The type is not safe for concurrent use.
type datasetMarkers struct {
	dir   string
	roots map[string]string // roots maps a version's cluster.DataRef to the id of its file list.
}

func openDatasetMarkers(dir string) (*datasetMarkers, error) {
	n := &datasetMarkers{dir: dir, roots: map[string]string{}}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("cannot open the directory that records the named datasets: %w", err)
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, fmt.Errorf("cannot open the directory that records the named datasets: %w", err)
	}
	for _, e := range entries {
		root, err := os.ReadFile(filepath.Join(dir, e.Name()))
		if err != nil {
			return nil, fmt.Errorf("cannot open the directory that records the named datasets: %w", err)
		}
		// Skip a marker that is incomplete because the disk was full. add will write it again.
		if blobstore.IsID(string(root)) {
			n.roots[e.Name()] = string(root)
		}
	}
	return n, nil
}

// add writes the marker for a dataset version. Call it before copying the version's files.
func (n *datasetMarkers) add(ref, root string) error {
	if n.roots[ref] == root {
		return nil
	}
	n.roots[ref] = root
	return os.WriteFile(filepath.Join(n.dir, ref), []byte(root), 0o600)
}

// removed returns the dataset versions whose files this node can delete, because the versions have been removed from
// the cluster. It leaves out a version that has the same file list as another version which is not known to be removed.
func (n *datasetMarkers) removed(state *cluster.State) (refs []string) {
	needed := map[string]bool{}
	for ref, root := range n.roots {
		if !state.DataRemoved(ref) {
			needed[root] = true
		}
	}
	for ref, root := range n.roots {
		if !needed[root] {
			refs = append(refs, ref)
		}
	}
	return refs
}

// forget deletes the marker of a dataset version. Call it after the version's files have been deleted.
func (n *datasetMarkers) forget(ref string) error {
	delete(n.roots, ref)
	if err := os.Remove(filepath.Join(n.dir, ref)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
