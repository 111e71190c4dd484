package resolve

import (
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/profile"
	"github.com/lockstep-ml/lockstep/internal/domain/finding"
)

// SameWarning reports whether a warning from profiling a table describes the same problem as a warning from reading the
// job's data.
func SameWarning(w profile.Warning, d dataset.Warning) bool {
	return w.Kind != "" && w.Kind == d.Kind && (w.Column == "" || finding.At(d.Field).Column == w.Column)
}
