package launch

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// A training continues only if the command submits the same job again. This file passes on what the command needs for
// that, besides its own settings.

const (
	// seedPrefix is the prefix of the files in a state folder in which lockstep.torch records the seed that a script
	// without a seed of its own has drawn. See python/src/lockstep/torch/_launch_seed.py.
	seedPrefix = "seed-"
	// seedFoldersFile, in the scratch folder, tells lockstep.torch where those files are. Its first line is the state
	// folder of this launch, and the others are those of its predecessors.
	seedFoldersFile = "seed-folders"
)

// prepareRepetition tells the command about the launches that this one repeats. It must be called before the description
// of the cluster is published.
func (f *first) prepareRepetition() error {
	for _, sibling := range f.siblings(f.state.path) {
		f.cluster.EarlierReleases = append(f.cluster.EarlierReleases, sibling.EarlierReleases()...)
	}
	slices.Sort(f.cluster.EarlierReleases)
	f.cluster.EarlierReleases = slices.Compact(f.cluster.EarlierReleases)

	seedFolders := append([]string{f.state.path}, onlyEnded(f.predecessors(), certainlyDead)...)
	return os.WriteFile(filepath.Join(f.scratch.path, seedFoldersFile), []byte(strings.Join(seedFolders, "\n")), 0o600)
}

// hasSeeds reports whether a state folder holds the seed of an unfinished training.
func hasSeeds(state string) bool {
	entries, _ := os.ReadDir(state) // Ignore the error: a folder that cannot be read is not worth keeping.
	return slices.ContainsFunc(entries, func(e os.DirEntry) bool { return strings.HasPrefix(e.Name(), seedPrefix) })
}
