// Package inventory finds the files that a path or a pattern refers to, and the split to which each belongs. Everything
// is built on [Walk] and on the file types of package filekind. The package answers two questions:
//
//   - Which files does a path in a job refer to? [Tables], [Parts] and [List] answer this for the dataset readers.
//     Uploads, disk space estimates, the protection against overwriting inputs, and the [Listing] of sizes and
//     digests all use the same answer. These rules must never change, because job files rely on them.
//   - Which job suits a folder? [Read] scans the folder, and [Folder.Contents] detects its splits from the configs
//     in its README or from file names. The generated job lists each split explicitly, so it keeps its files when
//     these heuristics improve.
//
// A part is a tar archive or a Parquet file that holds many images. Held-out data are the validation and test splits. A
// card is the README of a Hugging Face dataset.
package inventory

import (
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/base/suggest"
	"github.com/lockstep-ml/lockstep/internal/domain/finding"
)

// Layout describes where the splits of a dataset are. Its paths are slash-separated and relative to the dataset's
// folder.
type Layout struct {
	// Splits maps each split name to a file, a pattern or a folder. It is empty if the whole folder is training data.
	// Otherwise it always includes the training split.
	Splits map[string]string
	// InArchives is true if the paths in Splits refer to folders inside each of the folder's archives.
	InArchives bool
	// Whole lists what is read if the folder has no splits and all of it is training data. The entries are classes,
	// files, patterns and subfolders.
	Whole []string
	// Unlabeled lists the splits that are left out because they have no labels. Unused lists the data that belong to no
	// split.
	Unlabeled, Unused []string
	// Doubtful is the path of a subfolder that is treated as an image class, although it may really be the training
	// split. It is "" if there is none.
	Doubtful string
	// Ambiguous, if not empty, explains why the folder's splits cannot be separated and what the user should do. Such a
	// folder is always rejected, because reading all of it would train on held-out data.
	Ambiguous string
	// doubt, if not empty, explains why the training data are unclear in a folder that has no held-out data. The user
	// may well want to train on all of it, so this is only a warning.
	doubt string
	// notes holds further warnings. Each is printed after the folder's path.
	notes []finding.Finding
	// placeholders lists the training files whose labels are made up, such as a competition's sample submission.
	placeholders []string
}

func (l *Layout) note(problem, advice string) {
	l.notes = append(l.notes, finding.Finding{Kind: finding.Ambiguous, Place: finding.At("data.train"), Problem: problem, Remedy: advice})
}

func (l *Layout) suspect(names []string) {
	l.note("the training data include "+suggest.Shortened(names)+", which may be meant for testing or validation",
		"if so, move that out of the folder"+remedy.OnCommandLine("you can then name it with --test"))
}

// unclear returns the Layout of a folder whose training data cannot be identified. The reason becomes an error if the
// folder has held-out data, and a warning otherwise. It is printed after the folder's path.
func unclear(hasHeldOut bool, reason string) Layout {
	if hasHeldOut {
		return Layout{Ambiguous: reason}
	}
	return Layout{doubt: reason}
}

func severalConfigurations(subfolders []string) Layout {
	return Layout{Ambiguous: "has configurations with their own splits: " + suggest.Shortened(subfolders) + "; use one of these subfolders instead"}
}

func severalTrains(names []string) Layout {
	return Layout{Ambiguous: "has several training splits: " + strings.Join(names, ", ") + "; " + useOnlyOne()}
}

// useOnlyOne returns the advice for a folder that has several candidates for the training data.
func useOnlyOne() string {
	return "use only one of them, with its test data" + remedy.OnCommandLine("name it instead of the folder, and the test data with --test")
}
