package intake

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/engine/objective"
	"github.com/lockstep-ml/lockstep/pkg/job"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// categoriesOverride returns an override that sets the type "category" for the columns that the client marked as
// categorical in the uploaded training table. It skips a column if the job already dictates its type, and returns "" if
// no column remains.
func categoriesOverride(spec *job.Spec, u *pb.Upload) string {
	at := slices.IndexFunc(u.Files, func(f *pb.UploadFile) bool { return path.Clean(f.Path) == path.Clean(spec.Data.Train.Path) })
	if at < 0 {
		return ""
	}
	return AsCategories(spec, u.Files[at].Categories)
}

// AsCategories returns a data.columns override that sets the type "category" for the given columns. It skips a column
// if the job already dictates its type, and returns "" if no column remains.
func AsCategories(spec *job.Spec, columns []string) string {
	if !slices.Contains([]string{"csv", "series"}, spec.Data.Format) {
		return ""
	}
	given, _ := spec.Value("data.columns").(map[string]any)
	var types []string
	for _, name := range spec.Keys("data.columns") { // Keep the order, which matters for a pair of texts.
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

// decidedColumns returns the columns that cannot be categorical because of their role in the job, such as time columns
// and regression targets.
func decidedColumns(spec *job.Spec) []string {
	names := []string{spec.Data.Test.Time, spec.Data.Validation.Time}
	fields := []string{"data.time", "data.by", "data.weight", "data.coerce"}
	regressions := []string{"mse", "mae", "huber", "quantile"}
	for i, o := range spec.Net.Outputs {
		fields = append(fields, fmt.Sprintf("outputs[%d].mask", i))
		if slices.Contains(regressions, objective.BaseLoss(o.Loss)) {
			fields = append(fields, fmt.Sprintf("outputs[%d].target", i))
		}
	}
	if slices.Contains(regressions, objective.BaseLoss(spec.Net.Loss)) {
		fields = append(fields, "data.target")
	}
	for _, field := range fields {
		names = append(names, namesIn(spec.Value(field))...)
	}
	return names
}

// namesIn converts the value of a job field, which is either one name or a list of names, into a slice.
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
