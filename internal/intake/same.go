package intake

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/jobs/resolve"
	"github.com/lockstep-ml/lockstep/pkg/job"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// SameSettings reports whether the two fully configured jobs r.Job and r.Resolved are equivalent. They may differ in
// their spelling and in their number of workers.
func (in *Intake) SameSettings(ctx context.Context, r Request) (bool, error) {
	return sameSettingsStep().call(ctx, in, in.quick, r)
}

func sameSettingsStep() step[bool] {
	return step[bool]{"same-settings", func(_ context.Context, reader job.Reader, r Request) (bool, error) {
		a, errA := reader.DecodeResolved(r.fileName(), r.Job.JobYaml)
		b, errB := reader.DecodeResolved(r.fileName(), r.Resolved)
		if err := cmp.Or(errA, errB); err != nil {
			return false, err
		}
		return sameSettings(a.Spec(), b.Spec()), nil
	}}
}

func sameSettings(a, b *job.Spec) bool {
	a, errA := resolve.OnAnyWorkers(a)
	b, errB := resolve.OnAnyWorkers(b)
	return errA == nil && errB == nil && bytes.Equal(resolve.Comparable(a).Canonical(), resolve.Comparable(b).Canonical())
}

// Repeats reports whether the request r.Job asks for the job r.Earlier, which an earlier release has resolved. r.Resolved
// is what this release has made of the request.
func (in *Intake) Repeats(ctx context.Context, r Request) (bool, error) {
	return repeatsStep().call(ctx, in, in.quick, r)
}

func repeatsStep() step[bool] {
	return step[bool]{"repeats", func(_ context.Context, reader job.Reader, r Request) (bool, error) {
		asked := r.Job
		if len(asked.WrittenYaml) > 0 {
			asked = &pb.SubmitRequest{JobYaml: asked.WrittenYaml}
		}
		written, errWritten := decode(reader, asked)
		old, errOld := reader.DecodeResolved(r.fileName(), r.Earlier)
		now, errNow := reader.DecodeResolved(r.fileName(), r.Resolved)
		if err := errors.Join(errWritten, errOld, errNow); err != nil {
			return false, err
		}

		isDecided := defaults.Of(written).Resolved && !written.NeedsPlan()
		if isDecided || mayHideOverrides(written, old.Spec(), now.Spec()) {
			return false, nil
		}
		return resolve.DiffersByDefaults(written, old.Spec(), now.Spec()), nil
	}}
}

// mayHideOverrides reports whether an old job may differ from today's because its user gave it further overrides. Up to
// release 0.10, the cluster did not learn of the overrides of an automatic job. A difference in the fields that users
// often override therefore proves nothing.
func mayHideOverrides(written, old, now *job.Spec) bool {
	if written.Auto == nil || defaults.Of(old).Version > defaults.Release010 {
		return false
	}
	return slices.ContainsFunc(resolve.ChangedFields(old, now), func(field string) bool {
		return !slices.Contains([]string{"data", "metrics", "tune_thresholds", "edition"}, field)
	})
}
