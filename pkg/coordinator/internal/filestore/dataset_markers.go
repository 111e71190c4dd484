package filestore

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/pkg/cluster"
)

// datasetMarkers says of which versions of datasets this node may have files. It is a folder with a
// file for each, which is named as cluster.DataRef does and has the data root. So a node that was
// down while a version was removed knows what to delete. Only one goroutine uses it.
type datasetMarkers struct {
	dir   string
	roots map[string]string // by DataRef
}

func openDatasetMarkers(dir string) (*datasetMarkers, error) {
	n := &datasetMarkers{dir: dir, roots: map[string]string{}}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("notes of datasets: %w", err)
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, fmt.Errorf("notes of datasets: %w", err)
	}
	for _, e := range entries {
		root, err := os.ReadFile(filepath.Join(dir, e.Name()))
		if err != nil {
			return nil, fmt.Errorf("notes of datasets: %w", err)
		}
		if blobstore.IsID(string(root)) { // otherwise the disk was full, and add writes it again
			n.roots[e.Name()] = string(root)
		}
	}
	return n, nil
}

// add notes a version before its files are copied.
func (n *datasetMarkers) add(ref, root string) error {
	if n.roots[ref] == root {
		return nil
	}
	n.roots[ref] = root
	return os.WriteFile(filepath.Join(n.dir, ref), []byte(root), 0o600)
}

// removed returns the versions that the register no longer has, unless another one that it has, or
// does not know yet, has the same files.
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

// forget ends a note after the files were deleted.
func (n *datasetMarkers) forget(ref string) error {
	delete(n.roots, ref)
	if err := os.Remove(filepath.Join(n.dir, ref)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
