package draft

import (
	"fmt"
	"maps"

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// Defaults returns the defaults of the job's version.
func (d *Draft) Defaults() defaults.Table { return defaults.Of(d.Spec).Version.Table() }

// Because gives the reason for what the draft sets at or below a path. Other settings get that of their stage.
func (d *Draft) Because(path, format string, args ...any) {
	record := defaults.Of(d.Spec)
	reasons := map[string]string{}
	maps.Copy(reasons, record.Reasons)
	reasons[path] = fmt.Sprintf(format, args...)
	record.Reasons = reasons
	d.Spec = WithRecord(d.Spec, record)
}

// WithRecord returns a job with another record.
func WithRecord(spec *job.Spec, r defaults.Record) *job.Spec {
	recorded, _ := spec.With(job.Setting{Path: defaults.Key, Value: r}) // only fields can be wrong
	return recorded
}
