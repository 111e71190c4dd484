package backup

import (
	"archive/zip"
	"cmp"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/storage/atomicfile"
	"github.com/lockstep-ml/lockstep/internal/storage/backupfile"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
)

// previous is the existing file that a new backup is about to replace.
type previous struct {
	path  string
	files *zip.ReadCloser // files holds the entries of the old backup. It is nil if the file is not a ZIP archive.
	index backupfile.Index
	// unreadable is true if the file is not empty but cannot be read as a backup. It is either damaged or some other
	// kind of file.
	unreadable bool
}

func openPrevious(path string) *previous {
	p := &previous{}
	p.path, _ = filepath.EvalSymlinks(path) // Ignore the error: the path is then empty, so the Stat below fails too.
	if info, err := os.Stat(p.path); err != nil || !info.Mode().IsRegular() || info.Size() == 0 {
		return p
	}
	var state []byte
	var err error
	if p.files, err = zip.OpenReader(p.path); err == nil {
		state, err = fs.ReadFile(p.files, stateName)
	} else if mayBeginWith(p.path, gzipMagic) {
		state, err = os.ReadFile(p.path)
	}
	if err == nil {
		p.index, err = indexOf(state)
	}
	p.unreadable = err != nil || p.index.Version == 0
	return p
}

const zipMagic, gzipMagic = "PK", "\x1f\x8b"

// mayBeginWith reports whether the file starts with the given magic bytes. It also returns true if the file cannot be
// read.
func mayBeginWith(path, want string) bool {
	f, err := os.Open(path)
	if err != nil {
		return true
	}
	defer f.Close()
	magic, err := io.ReadAll(io.LimitReader(f, int64(len(want))))
	return err != nil || string(magic) == want
}

func (p *previous) close() {
	if p.files != nil {
		_ = p.files.Close() // Ignore the error: the file was only read, so no data can be lost.
	}
}

// size returns the size in bytes of an entry in the old archive, or 0 if there is no such entry.
func (p *previous) size(name string) int64 {
	if p.files != nil {
		if info, err := fs.Stat(p.files, name); err == nil {
			return info.Size()
		}
	}
	return 0
}

// copy writes the content of an entry in the old backup's ZIP archive to the writer. It first verifies the entry
// against the expected hex SHA-256. If the entry is missing or does not match, copy writes nothing and returns nil.
func (p *previous) copy(to io.Writer, name, sum string) error {
	want := blobstore.File{SHA256: sum, Size: p.size(name)}
	read := func(to io.Writer) error {
		f, err := p.files.Open(name)
		if err != nil {
			return err
		}
		defer f.Close()
		_, err = io.Copy(to, want.Verify(f))
		return err
	}
	if want.Size == 0 || read(io.Discard) != nil {
		return nil
	}
	return read(to)
}

// hasModelsMissingFrom reports whether the old backup contains model data that the new backup lacks. It ignores the
// models of jobs that the cluster has recorded as deleted.
//
// It does not assume that a job was deleted just because the new backup lacks it, because the cluster may have been
// restored from an even older backup.
func (p *previous) hasModelsMissingFrom(next *archive) bool {
	models := map[string]string{}
	for _, j := range next.index.Jobs {
		models[j.ID] = j.WeightsSHA
	}
	return slices.ContainsFunc(p.index.Jobs, func(j backupfile.Job) bool {
		sum, exists := models[j.ID]
		deleted := !exists && slices.Contains(next.index.Deleted, cmp.Or(j.Key, j.ID))
		if deleted || next.complete[j.WeightsSHA] {
			return false
		}
		size := p.size(modelName(j))
		return size > 0 && (sum != j.WeightsSHA || size != next.sizes[modelName(j)]) ||
			slices.ContainsFunc(j.Base(), func(b blobstore.File) bool { return p.size(basesDir+b.SHA256) > next.sizes[basesDir+b.SHA256] })
	})
}

// closeAndPreserve closes the old file before the new backup replaces it. If replacing it could lose a model, cluster
// state or unrelated content, closeAndPreserve preserves the file by renaming it to PATH.kept-N.
func (p *previous) closeAndPreserve(next *archive, out io.Writer) error {
	keep := p.unreadable || !next.index.Continues(p.index) || p.hasModelsMissingFrom(next)
	p.close()
	if !keep {
		return nil
	}
	why := "the old backup may have models, jobs or revocations that the new one lacks"
	if p.unreadable {
		why = "the old file is damaged or not a backup"
	}
	for n := 1; ; n++ {
		kept := fmt.Sprintf("%s.kept-%d", p.path, n)
		if _, err := os.Lstat(kept); err == nil {
			continue
		}
		if err := atomicfile.Rename(p.path, kept); err != nil {
			return fmt.Errorf("cannot replace the existing backup file: %s, and renaming it to keep it "+
				"failed. Choose another file name: %w", why, err)
		}
		fmt.Fprintf(out, "%s, so it is kept as %s\n", why, kept)
		return nil
	}
}
