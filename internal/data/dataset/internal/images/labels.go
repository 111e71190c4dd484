package images

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/inventory"
)

// errNoLabels is the cause of the error for a split in which every image was skipped for lack of a label.
var errNoLabels = errors.New("no labels")

// isUnlabeled reports whether an image in an archive or a Parquet file is explicitly marked as having no class. A
// missing label file does not count, because it may be a mistake.
func (m member) isUnlabeled() bool {
	return inventory.IsNoLabel(m.label) || m.label == "" && m.name == ""
}

// Needs describes properties of a job's class labels that could make the default settings misread them.
type Needs struct {
	Denormalized bool // true if some class name is not in Unicode NFC
	TwoForms     bool // true if such a class also occurs in its NFC form
	Unlabeled    bool
	Folders      []string // the sorted classes of the training split, if they are the names of folders
}

// Needed examines the class labels of all splits of a job, without decoding any image. The training split must be the
// first in splits.
func Needed(ctx context.Context, e *core.Env, splits []core.Split) (*Needs, error) {
	needs, classes := new(Needs), map[string]bool{}
	var trained []string
	for i, s := range splits {
		if s.Files.Path == "" {
			continue
		}
		s.Seen = new(core.Part)
		err := (&Images{SkipUnlabeled: true}).allFiles(ctx, e, s, func(f File) error {
			classes[f.class] = true
			return nil
		})
		if err != nil && !errors.Is(err, errNoLabels) {
			return needs, err
		}

		if slices.ContainsFunc(s.Seen.Skipped, func(s core.Skipped) bool { return s.Reason == skipUnlabeled }) {
			classes[inventory.NoLabel] = true
		}
		l, _ := list(ctx, e, s) // Ignore the error: allFiles has already reported it.
		if i == 0 {
			trained = slices.Sorted(maps.Keys(classes))
		}
		if i == 0 && (l == nil || !l.byLabel) {
			needs.Folders = trained
		}
		if l != nil && l.hasRowWithoutLabel() {
			needs.Unlabeled = true
		}
	}

	for class := range classes {
		if normal := unicode15.NFC.String(class); normal != class {
			needs.Denormalized, needs.TwoForms = true, needs.TwoForms || classes[normal]
		}
	}
	needs.Unlabeled = needs.Unlabeled || inventory.HasNoLabel(trained, slices.Collect(maps.Keys(classes)))
	return needs, nil
}

func (l *listing) hasRowWithoutLabel() bool {
	return slices.ContainsFunc(l.members, func(rows []member) bool {
		return slices.ContainsFunc(rows, func(m member) bool { return m.name == "" && m.label == "" })
	})
}
