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

// previous is the file that a backup replaces.
type previous struct {
	path  string
	files *zip.ReadCloser // nil unless it is an archive
	index backupfile.Index
	// unreadable means that it has content, which is a damaged backup or something else.
	unreadable bool
}

func openPrevious(path string) *previous {
	p := &previous{}
	p.path, _ = filepath.EvalSymlinks(path) // Stat fails then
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

// mayBeginWith reports whether a file begins with some bytes, or cannot be read.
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
		_ = p.files.Close() // read only: nothing can be lost
	}
}

// size returns the size of an entry, or 0 if there is none.
func (p *previous) size(name string) int64 {
	if p.files != nil {
		if info, err := fs.Stat(p.files, name); err == nil {
			return info.Size()
		}
	}
	return 0
}

// copy writes an entry if it is there and has a hex SHA-256, and otherwise nothing.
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

// exceeds reports whether the file has a part of a model that its successor lacks, unless the job was deleted.
// The absence of a job does not prove that: the cluster may have been restored from an older backup.
func (p *previous) exceeds(next *archive) bool {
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

// giveWay closes the file, and renames it if replacing it could lose a model, the record of a cluster, or other content.
func (p *previous) giveWay(next *archive, out io.Writer) error {
	keep := p.unreadable || !next.index.Continues(p.index) || p.exceeds(next)
	if p.close(); !keep {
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
			return fmt.Errorf("%s, so name another file: %w", why, err)
		}
		fmt.Fprintf(out, "%s, so it is kept as %s\n", why, kept)
		return nil
	}
}
