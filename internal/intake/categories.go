package intake

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// categoriesOverride returns the override that gives the type category to the categorical columns of the
// uploaded training table, as far as the job leaves them open; "" if there are none.
func categoriesOverride(spec *job.Spec, u *pb.Upload) string {
	at := slices.IndexFunc(u.Files, func(f *pb.UploadFile) bool { return path.Clean(f.Path) == path.Clean(spec.Data.Train.Path) })
	if at < 0 {
		return ""
	}
	return AsCategories(spec, u.Files[at].Categories)
}

// AsCategories returns the override that gives the type category to those of these columns that the job leaves
// open; "" if there are none.
func AsCategories(spec *job.Spec, columns []string) string {
	if !slices.Contains([]string{"csv", "series"}, spec.Data.Format) {
		return ""
	}
	given, _ := spec.Value("data.columns").(map[string]any)
	var types []string
	for _, name := range spec.Keys("data.columns") { // their order counts for a pair of texts
		types = append(types, fmt.Sprintf("%q: %q", name, given[name]))
	}
	targets, decided := namesIn(spec.Value("data.target")), decidedColumns(spec)
	for _, name := range columns {
		readsTexts := len(spec.Pretrained) > 0 && !slices.Contains(targets, name)
		if given[name] == nil && !readsTexts && !slices.Contains(decided, name) {
			types = append(types, fmt.Sprintf("%q: category", name))
		}
	}
	if len(types) == len(given) {
		return ""
	}
	return "data.columns={" + strings.Join(types, ", ") + "}"
}

// decidedColumns returns the columns whose use in a job implies another type.
func decidedColumns(spec *job.Spec) []string {
	names := []string{spec.Data.Test.Time, spec.Data.Validation.Time}
	fields := []string{"data.time", "data.by", "data.weight", "data.coerce"}
	regressions := []string{"mse", "mae", "huber", "quantile"}
	for i, o := range spec.Net.Outputs {
		if fields = append(fields, fmt.Sprintf("outputs[%d].mask", i)); slices.Contains(regressions, nn.BaseLoss(o.Loss)) {
			fields = append(fields, fmt.Sprintf("outputs[%d].target", i))
		}
	}
	if slices.Contains(regressions, nn.BaseLoss(spec.Net.Loss)) {
		fields = append(fields, "data.target")
	}
	for _, field := range fields {
		names = append(names, namesIn(spec.Value(field))...)
	}
	return names
}

// namesIn returns the names of a field that holds one or a list.
func namesIn(value any) (names []string) {
	list, ok := value.([]any)
	if !ok && value != nil {
		list = []any{value}
	}
	for _, name := range list {
		names = append(names, fmt.Sprint(name))
	}
	return names
}
