// Package layout finds the splits of a dataset that comes as one folder or archive: subfolders such as train, valid and
// test with a folder of images for each class, or tables such as train.csv and test.csv.
package layout

import "github.com/lockstep-ml/lockstep/internal/format/splitname"

// Layout says where the splits of a dataset are. Its paths start from the top of the folder, and have slashes.
type Layout struct {
	// Splits maps the names of package splitname to a file, a pattern or a folder. It is empty if the folder is
	// read as a whole, and otherwise has the training split.
	Splits map[string]string
	// InArchives says that the paths are those within each archive of the folder.
	InArchives bool
	// Unlabeled are splits without labels, and Unused are data that belong to no split.
	Unlabeled, Unused []string
	// Doubtful is a folder that counts as a class but may be the training split, or "".
	Doubtful string
	// Ambiguous says why a folder that seems to have splits is read as a whole, and what to do; or it is "".
	Ambiguous string
}

// bySplit groups names by the split that their stems stand for. Other names are under "".
func bySplit(names []string, stem func(string) string) map[string][]string {
	groups := map[string][]string{"": nil}
	for _, name := range names {
		split := splitname.Of(stem(name))
		groups[split] = append(groups[split], name)
	}
	return groups
}

// countSplits returns the number of splits in a result of bySplit.
func countSplits(groups map[string][]string) int { return len(groups) - 1 }
