package coordinator

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/job"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// categoriesOverride returns the override that gives the type category to the categorical columns of the
// uploaded training table, as far as the job leaves them open; "" if there are none.
func categoriesOverride(spec *job.Spec, u *pb.Upload) string {
	at := slices.IndexFunc(u.Files, func(f *pb.UploadFile) bool { return path.Clean(f.Path) == path.Clean(spec.Data.Train.Path) })
	table, decided := decidedColumns(spec)
	if at < 0 || table == nil {
		return ""
	}
	var types []string
	for _, name := range spec.Keys("data.columns") { // their order counts for a pair of texts
		types = append(types, fmt.Sprintf("%q: %q", name, table.Columns[name]))
	}
	given := len(types)
	for _, name := range u.Files[at].Categories {
		readsTexts := len(spec.Pretrained) > 0 && name != table.Target
		if table.Columns[name] == "" && !readsTexts && !slices.Contains(decided, name) {
			types = append(types, fmt.Sprintf("%q: category", name))
		}
	}
	if len(types) == given {
		return ""
	}
	return "data.columns={" + strings.Join(types, ", ") + "}"
}

// decidedColumns returns the table of a job, or nil, and the columns whose use implies another type.
func decidedColumns(spec *job.Spec) (table *dataset.CSV, names []string) {
	switch o := spec.Data.Options.(type) {
	case *dataset.CSV:
		table = o
	case *dataset.Series:
		table, names = &o.CSV, slices.Concat(o.Time, o.By)
	default:
		return nil, nil
	}
	names = slices.Concat(names, table.Coerce, []string{table.Weight, spec.Data.Test.Time, spec.Data.Validation.Time})
	for _, o := range table.Outputs {
		names = append(names, o.Mask)
	}
	if slices.Contains([]string{"mse", "mae", "huber", "quantile"}, spec.Net.Loss.Kind) {
		names = append(append(names, table.Target), table.Targets...)
	}
	return table, names
}
