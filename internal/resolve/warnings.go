package resolve

import (
	"github.com/lockstep-ml/lockstep/internal/domain/finding"
	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/dataset/profile"
)

// SameWarning reports whether a warning of a table's profile says the same as one of the job's data.
func SameWarning(w profile.Warning, d dataset.Warning) bool {
	return w.Kind != "" && w.Kind == d.Kind && (w.Column == "" || finding.At(d.Field).Column == w.Column)
}
