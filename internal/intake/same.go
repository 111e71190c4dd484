package intake

import (
	"bytes"
	"context"

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/jobs/resolve"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// SameSettings reports whether the two fully configured jobs r.Job and r.Resolved are equivalent. They may differ in
// their spelling and in their number of workers.
func (in *Intake) SameSettings(ctx context.Context, r Request) (bool, error) {
	return sameSettingsStep().call(ctx, in, in.quick, r)
}

func sameSettingsStep() step[bool] {
	return step[bool]{"same-settings", func(_ context.Context, reader job.Reader, r Request) (bool, error) {
		// Up to version 0.11, an automatic job got an interval for its checkpoints. That does not affect its model, so a
		// command that is repeated after an upgrade must still find the job.
		hadInterval := !defaults.MarkOf(r.Resolved).Version.Table().SavesByTime && defaults.MarkOf(r.Job.JobYaml).Version.Table().SavesByTime

		var normal [2][]byte
		for i, text := range [][]byte{r.Job.JobYaml, r.Resolved} {
			spec, err := reader.Decode(r.fileName(), text, nil)
			if err != nil {
				return false, err
			}
			spec, err = resolve.OnAnyWorkers(spec)
			if err == nil && hadInterval {
				spec, err = spec.With(job.Setting{Path: "checkpoint"})
			}
			if err != nil {
				return false, err
			}
			normal[i] = resolve.Comparable(spec).Canonical()
		}
		return bytes.Equal(normal[0], normal[1]), nil
	}}
}
