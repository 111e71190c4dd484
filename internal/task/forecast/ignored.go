package forecast

import (
	"fmt"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/profile"
)

// maxAdvisedCategories is the largest number of distinct values for which a warning suggests the type category. Each
// value adds a one-hot feature to every row of a window.
const maxAdvisedCategories = 1000

// warnIgnored warns that the forecast ignores a column without having tested whether it is useful. It skips columns of
// dates or unique codes, and columns that already have a warning. c must still have its inferred type.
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
		Message: fmt.Sprintf("this column is ignored, because a forecast reads only numbers and categories with few values; %s if it matters, or else use %s",
			advice, remedy.Column(c.Name, "ignore"))})
}
