package inventory

import (
	"cmp"
	"context"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/filekind"
	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
)

// Candidates searches at most maxLevels folder levels below the root, and returns at most maxCandidates results.
const (
	maxLevels     = 3
	maxCandidates = 64
)

// Candidates returns the files, patterns and folders below root that could hold the given split in the given data
// format, the most likely first. It follows symbolic links, and skips folders that it cannot read.
func Candidates(ctx context.Context, root, format, split string) ([]string, error) {
	if _, err := os.ReadDir(root); err != nil {
		return nil, err
	}
	s := search{dir: root, root: os.DirFS(root), format: format, split: split, unlikely: map[string]int{}}
	s.add(".", 0, true)
	s.addFolder(ctx, ".", 0)
	slices.SortStableFunc(s.names, func(a, b string) int { return cmp.Compare(s.unlikely[a], s.unlikely[b]) })
	return s.names[:min(len(s.names), maxCandidates)], ctx.Err()
}

type search struct {
	dir           string
	root          fs.FS
	format, split string
	names         []string
	unlikely      map[string]int
}

func (s *search) add(name string, level int, isFolder bool) {
	s.names, s.unlikely[name] = append(s.names, name), level
	if !strings.Contains(unicode15.ToLower(path.Base(name)), s.split[:3]) && SplitOf(path.Base(name)) != s.split {
		s.unlikely[name] += maxLevels
	}
	// A file with an unknown extension, such as a program or its output, is unlikely to be a table.
	isUnknown := !isFolder && filekind.Extension(name) == "" && s.format == "csv"
	if isUnknown || isFolder != (s.format == "images") || filekind.Is(name, filekind.Document) {
		s.unlikely[name] += maxLevels
	}
}

// addFolder adds the candidates in a folder and its subfolders, and returns all data files that it found there.
func (s *search) addFolder(ctx context.Context, top string, level int) (all []string) {
	images := s.format == "images"
	mayHold := func(k filekind.Kind) bool {
		return images && k.Is(filekind.Part) || !images && !k.Is(filekind.Model|filekind.Job|filekind.Image)
	}

	var files []string
	// Ignore errors: an unreadable folder cannot be a candidate.
	_ = Walk(ctx, s.root, top, filekind.IsHidden, func(f File) error {
		mode := f.Type
		if mode == fs.ModeSymlink {
			if info, err := fs.Stat(s.root, f.Name); err == nil {
				mode = info.Mode()
			}
		}

		if mode.IsRegular() && mayHold(f.Kind()) {
			s.add(f.Name, level+1, false)
			files = append(files, f.Name)
		} else if mode.IsDir() {
			s.add(f.Name, level+1, true)
			if level+1 < maxLevels {
				all = append(all, s.addFolder(ctx, f.Name, level+1)...)
			}
		}
		if f.Type.IsDir() {
			return fs.SkipDir
		}
		return nil
	})

	all = append(all, files...)
	// Prefer any file that is named like the split. A job file may use splits that automatic detection would not
	// choose.
	for _, found := range withShardsJoined(s.dataAmong(files)) {
		if SplitOf(stemOf(found)) == s.split {
			s.prefer(found, level-maxLevels)
		}
	}
	if found := s.splitIn(top, all); found != "" {
		s.prefer(path.Join(top, found), level-maxLevels)
	}
	return all
}

func (s *search) prefer(name string, unlikely int) {
	if _, listed := s.unlikely[name]; !listed {
		s.names = append(s.names, name)
	}
	s.unlikely[name] = min(s.unlikely[name], unlikely)
}

func (s *search) dataAmong(files []string) []string {
	if s.format == "images" {
		return partsAmong(files)
	}
	return filter(files, func(name string) bool { return isTable(name) || filekind.Is(name, filekind.Array) })
}

// splitIn returns the path or pattern that automatic split detection would choose for the wanted split, given a folder
// and its files. It returns "" if there is none.
func (s *search) splitIn(top string, files []string) string {
	files = slices.Sorted(slices.Values(s.dataAmong(files)))
	for i, name := range files {
		files[i] = strings.TrimPrefix(name, top+"/")
	}

	l, _ := (&Folder{root: filepath.Join(s.dir, top)}).splitsOf(files)
	if s.format == "language" && l.nameFormats(files) != nil {
		return ""
	}
	return l.Splits[s.split]
}
