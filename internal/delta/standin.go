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

// jobKey is metadata that every model of lockstep has.
const jobKey = "lockstep.job"

// isAdapter reports whether a tensor belongs to LoRA. No published base has it, even if a job leaves it unchanged.
func isAdapter(name string) bool { return strings.Contains(name, ".lora_") }

func (k key) sum() uint32 { return crc32.ChecksumIEEE(k.start[:]) }

// sum returns the hex SHA-256 of a tensor of f as the model has it, or "" if it cannot be read.
func (t shared) sum(f io.ReaderAt) string {
	content, err := describe(t.reader(f), t.inModel().Size)
	if err != nil {
		return ""
	}
	return content.SHA256
}

// standIns returns a function that opens, in turn, the files that may have the tensors of a Result, for the delta at a
// path: the models in the Hugging Face cache and in the folders beside the delta, and all that Search looks at.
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

// glob returns the absolute paths below dir that match a pattern, as far as they can be listed.
func glob(scope *pathscope.Scope, dir, pattern string) []string {
	dir, _ = filepath.Abs(dir) // on failure nothing is found
	folder, done, err := scope.Folder(dir)
	if err != nil {
		return nil
	}
	defer done()                         // read only: nothing can be lost
	names, _ := fs.Glob(folder, pattern) // the patterns are valid
	for i, name := range names {
		names[i] = filepath.Join(dir, name)
	}
	return names
}

// supply makes those of some tensors that are in the file refer to it, by a number, and returns the others.
func (s source) supply(tensors []*shared, number int) []*shared {
	info, err := s.Stat()
	if err != nil {
		return tensors
	}
	entries, _, _ := safetensors.ReadLayout(s.File, info.Size()) // a file that cannot be read has none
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
