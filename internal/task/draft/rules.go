package draft

import (
	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/base/rules"
)

// LeavesRulesOfChatsOpen reports whether the job gets newer rules if its conversations need them.
func (d *Draft) LeavesRulesOfChatsOpen() bool {
	return !d.Has("data.rules") && !defaults.Of(d.Spec).EndsDefaults() && int(d.Defaults().DataRules) > int(rules.NewestOfTables)
}
