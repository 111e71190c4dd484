package delta

import (
	"hash/crc32"
	"io"
	"io/fs"
	"iter"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
	"github.com/lockstep-ml/lockstep/internal/storage/hub"
	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
)

// jobKey is a metadata key that is present in every model that lockstep has trained.
const jobKey = "lockstep.job"

// isAdapter reports whether a tensor belongs to a LoRA adapter. A published base model never contains such a tensor,
// even if a job leaves the tensor unchanged.
func isAdapter(name string) bool { return strings.Contains(name, ".lora_") }

func (k key) sum() uint32 { return crc32.ChecksumIEEE(k.start[:]) }

// sum reads the tensor from the given file, and returns the hex SHA-256 of its bytes as they appear in the model. It
// returns "" if reading fails.
func (t shared) sum(f io.ReaderAt) string {
	content, err := describe(t.reader(f), t.inModel().Size)
	if err != nil {
		return ""
	}
	return content.SHA256
}

// standIns returns a function that iterates over possible substitutes for a missing base file of the delta at the given
// path. The candidates are the models in the Hugging Face cache, those in subdirectories next to the delta, and all
// files that Search tries.
func standIns(scope *pathscope.Scope, delta string) func(Base) iter.Seq[*os.File] {
	return func(b Base) iter.Seq[*os.File] {
		var places []string
		if dir := filepath.Dir(delta); scope.Sent() {
			places = glob(scope, scope.Path("/", UploadDir), "*")
		} else {
			cache := hub.ConfigFromEnv(os.Getenv).CacheDir
			places = slices.Concat(glob(scope, cache, "models--*/snapshots/*/*.safetensors"), glob(scope, dir, "*/*.safetensors"), b.places(dir))
		}
		return func(yield func(*os.File) bool) {
			for _, place := range places {
				if info, err := scope.Stat(place); err != nil || !info.Mode().IsRegular() {
					continue
				}
				if f, err := scope.Open(place); err == nil && !yield(f) {
					return
				}
			}
		}
	}
}

// glob returns the absolute paths below dir that match a pattern. It ignores directories that cannot be read.
func glob(scope *pathscope.Scope, dir, pattern string) []string {
	dir, _ = filepath.Abs(dir) // Ignore the error: nothing will be found in that case.
	folder, done, err := scope.Folder(dir)
	if err != nil {
		return nil
	}
	defer done()                         // Ignore the error: the directory was only read.
	names, _ := fs.Glob(folder, pattern) // Glob fails only for a malformed pattern, and all callers pass valid ones.
	for i, name := range names {
		names[i] = filepath.Join(dir, name)
	}
	return names
}

// supply looks up tensors by checksum in this file, which stands in for a missing base file. It updates each tensor
// that it finds with its location in this file, and returns the tensors that are still missing. The number parameter is
// the index that this file gets among the base files.
func (s source) supply(tensors []*shared, number int) []*shared {
	info, err := s.Stat()
	if err != nil {
		return tensors
	}
	// Ignore the error: an unreadable file simply supplies no tensors.
	entries, _, _ := safetensors.ReadLayout(s.File, info.Size())
	index, _ := s.index(entries)
	candidates, uses := map[uint32][]shared{}, map[string]int{}
	for k, all := range index {
		candidates[k.sum()] = append(candidates[k.sum()], all...)
	}
	return slices.DeleteFunc(tensors, func(t *shared) bool {
		for _, c := range candidates[t.Key] {
			if uses[c.Name] < maxUses && c.inModel().Size == t.inModel().Size && t.SHA256 != "" && c.sum(s.File) == t.SHA256 {
				uses[c.Name]++
				c.Name, c.File = t.Name, number
				*t = c
				return true
			}
		}
		return false
	})
}
