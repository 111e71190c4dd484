// Package inventory says which files a path or a pattern stands for, and to which split each belongs. All of it rests on
// one [Walk], and on the kinds of package filekind. It answers two questions:
//
//   - What does a path in a job name? [Tables], [Parts] and [List] tell the readers, and through them the uploads, the estimates
//     of room, the guard of outputs, and the [Listing] with sizes and digests. These rules never change, because job files rely on them.
//   - Which job suits a folder? [Read] outlines it, and [Folder.Contents] finds its splits, from the configs of its README
//     or from names. The job then names each split, so it keeps its files when these rules improve.
package inventory

import (
	"fmt"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/suggest"
	"github.com/lockstep-ml/lockstep/internal/domain/finding"
)

// Layout says where the splits of a dataset are. Its paths start from the top of the folder, and have slashes.
type Layout struct {
	// Splits maps the splits to a file, a pattern or a folder. It is empty if the folder is read as a whole, and
	// otherwise has the training split.
	Splits map[string]string
	// InArchives says that the paths are those within each archive of the folder.
	InArchives bool
	// Whole has the classes, files, patterns and subfolders of a folder that is read as a whole.
	Whole []string
	// Unlabeled are splits without labels, and Unused are data that belong to no split.
	Unlabeled, Unused []string
	// Doubtful is a folder that counts as a class but may be the training split, or "".
	Doubtful string
	// Ambiguous says why the splits of a folder cannot be kept apart, and what to do; or it is "". Such a folder is
	// refused whatever it holds, because reading it as a whole would train on its held-out data.
	Ambiguous string
	// doubt is like Ambiguous for a folder without held-out data. It may well be meant as a whole, so it only gets a warning.
	doubt string
	// notes are further warnings, which follow the path of the folder.
	notes []finding.Finding
	// placeholders are files with made-up labels among the training data.
	placeholders []string
}

func (l *Layout) note(problem, remedy string) {
	l.notes = append(l.notes, finding.Finding{Kind: finding.Ambiguous, Place: finding.At("data.train"), Problem: problem, Remedy: remedy})
}

func (l *Layout) suspect(names []string) {
	l.note("the training data include "+suggest.Shortened(names)+", which may be meant to be held out",
		"if so, move that out of the folder, and name it with --test")
}

// unclear returns the layout of a folder whose training data cannot be singled out, for a reason that follows its path.
func unclear(hasHeldOut bool, reason string) Layout {
	if hasHeldOut {
		return Layout{Ambiguous: reason}
	}
	return Layout{doubt: reason}
}

func severalConfigurations(subfolders []string) Layout {
	return Layout{Ambiguous: "has configurations with their own splits: " + suggest.Shortened(subfolders) + "; name one of these subfolders instead"}
}

func severalTrains(names []string) Layout {
	return Layout{Ambiguous: fmt.Sprintf("has several training splits: %s; name one of them instead of the folder, and the test data with --test", strings.Join(names, ", "))}
}
