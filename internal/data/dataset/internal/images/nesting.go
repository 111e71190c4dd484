package images

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/filekind"
	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/inventory"
)

// maxDepth is the maximum folder depth at which class folders are looked for in an archive.
const maxDepth = 32

// nesting describes at which depth the class folders are in the archives of a split.
type nesting struct {
	depth int // the number of folder levels above the class folders
	// doubtful and deeper hold an example for a warning if the depth is ambiguous. doubtful is a class folder whose
	// parent might be the real class. deeper is a subfolder of a class folder that might be the real class.
	doubtful, deeper string
}

// warning returns a warning if the depth of the class folders is ambiguous, and "" otherwise. field is the split's job
// field. It is a parameter because several splits may share one listing.
func (n nesting) warning(field string) string {
	switch {
	case n.deeper != "":
		return fmt.Sprintf("folders such as %s are not read as classes; if they are meant to be classes, unpack them into one folder", n.deeper)
	case n.doubtful != "":
		return fmt.Sprintf("folders such as %s are read as the classes; if the top-level folders are the classes instead, use %s", n.doubtful, remedy.Set(field+".under", "."))
	}
	return ""
}

// findNesting finds the depth of the class folders in a split's archives. It descends as long as each archive contains
// only one folder, as in part0/CLASS. If those single folders differ between the archives, they are taken to be the
// classes, unless they have a subfolder name in common.
func findNesting(parts [][]member, s core.Split) (n nesting, err error) {
	folders, onePerPart := foldersAt(parts, 0)
	for depth := 1; depth < maxDepth; depth++ {
		inner, innerOnePerPart := foldersAt(parts, depth)
		if train, other := splitFolders(inner, path.Dir); train != "" && other != "" {
			return n, splitsError(s, train, other, "unpack them into one folder")
		}
		if !onePerPart || countDistinct(inner, path.Dir) < len(folders) {
			break
		}

		switch classes := countDistinct(inner, path.Base); {
		case classes < 2:
		case len(folders) == 1:
			n = nesting{depth: depth}
		case classes < len(inner):
			n = nesting{depth: depth, doubtful: inner[0]}
		default:
			n.deeper = inner[0]
		}
		folders, onePerPart = inner, innerOnePerPart
	}
	return n, nil
}

// checkKeys returns an error if labeled images are stored in the folders of several splits, such as train and test. If
// there are also other folders, a folder named train whose images all have one label is taken to be a class.
func checkKeys(parts [][]member, s core.Split) error {
	for depth := range maxDepth {
		folders, _ := foldersAt(parts, depth)
		if len(folders) == 0 {
			break
		}

		train, other := splitFolders(folders, path.Clean)
		onlySplits := !slices.ContainsFunc(folders, func(folder string) bool { return inventory.ExactSplitOf(path.Base(folder)) == "" })
		if train != "" && other != "" && (onlySplits || hasSeveralLabels(parts, train)) {
			return splitsError(s, train, other, "to read them as one split, use "+remedy.Set(s.Path+".under", "."))
		}
	}
	return nil
}

func hasSeveralLabels(parts [][]member, folder string) bool {
	labels := map[string]bool{}
	for _, members := range parts {
		for _, m := range members {
			if m.label != "" && strings.HasPrefix(m.name, folder+"/") {
				labels[m.label] = true
			}
		}
	}
	return len(labels) > 1
}

func splitsError(s core.Split, train, other, alternative string) error {
	return &core.Error{Path: s.Path, File: s.Files.Path, Msg: fmt.Sprintf("the archives contain both the folders %s and %s, which look like separate splits. "+
		"Select one folder for each split in the job, as in {path: %q, under: %[1]q}, or %[4]s", train, other, s.Files.Path, alternative)}
}

// foldersAt returns the sorted paths of the folders that contain images and lie at the given depth, where 0 is the top
// level of an archive. onePerPart is true if no archive has more than one such folder.
func foldersAt(parts [][]member, depth int) (folders []string, onePerPart bool) {
	all := map[string]bool{}
	onePerPart = true
	for _, members := range parts {
		own := map[string]bool{}
		for _, m := range members {
			if folder, ok := folderAt(m.name, depth); ok && m.isImage && !own[folder] && !filekind.IsHidden(m.name) {
				own[folder] = true
			}
		}
		maps.Copy(all, own)
		onePerPart = onePerPart && len(own) <= 1
	}
	return slices.Sorted(maps.Keys(all)), onePerPart
}

// folderAt returns the first depth+1 elements of a file's path, if they are all folders.
func folderAt(name string, depth int) (folder string, ok bool) {
	rest := name
	for range depth + 1 {
		if _, rest, ok = strings.Cut(rest, "/"); !ok {
			return "", false
		}
	}
	return name[:len(name)-len(rest)-1], true
}

// splitFolders looks for folders that are named like dataset splits. The function argument maps each folder to the path
// whose name is tested. splitFolders returns one path that is named like a training split and one that is named like a
// test or validation split. Either may be empty.
func splitFolders(folders []string, candidate func(folder string) string) (train, other string) {
	for _, folder := range folders {
		switch name := candidate(folder); inventory.ExactSplitOf(path.Base(name)) {
		case inventory.Train:
			train = name
		case inventory.Test, inventory.Validation:
			other = name
		}
	}
	return train, other
}

func countDistinct(names []string, key func(string) string) int {
	keys := map[string]bool{}
	for _, name := range names {
		keys[key(name)] = true
	}
	return len(keys)
}
