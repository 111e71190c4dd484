package forecast

import (
	"fmt"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/pkg/dataset/profile"
)

// maxAdvisedCategories bounds the one-hot features that a warning suggests for each row of a window.
const maxAdvisedCategories = 1000

// warnIgnored warns of a column that a forecast leaves out untested, unless it has dates, unique codes or a warning.
// c has the inferred type.
func (f *forecaster) warnIgnored(c profile.Column) {
	phrases := slices.ContainsFunc(c.Examples, func(e profile.Count) bool { return strings.Contains(e.Value, " ") })
	if c.Name == "" || c.Distinct < 2 || c.Type == profile.Date || c.Type == profile.Ignore && !phrases ||
		c.Leak == "" && slices.ContainsFunc(f.Table.Warnings, func(w profile.Warning) bool { return w.Column == c.Name }) {
		return
	}
	advice := "derive such a column from it"
	if c.Type == profile.Category && c.Distinct <= maxAdvisedCategories {
		advice = "give it the type category"
	}
	f.Table.Warnings = append(f.Table.Warnings, profile.Warning{Column: c.Name,
		Message: fmt.Sprintf("is ignored, as a forecast reads numbers and small categories; %s if it matters, or else use %s",
			advice, remedy.Column(c.Name, "ignore"))})
}
