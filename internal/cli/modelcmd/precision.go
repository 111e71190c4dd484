package modelcmd

import (
	"errors"
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/model"
)

// precision is the value of the flag --precision, which is float32 or int8.
type precision string

func (p *precision) String() string { return string(*p) }
func (*precision) Type() string     { return "string" }

// Set implements pflag.Value.
func (p *precision) Set(name string) error {
	if name != "" && name != model.Float32 && name != model.Int8 {
		return errors.New("expected float32 or int8")
	}
	*p = precision(name)
	return nil
}

// inheritPrecision makes the job given by --job use the precision in which the model file was trained, unless the job
// sets a precision itself.
func (u *modelUse) inheritPrecision(f *model.File) {
	if u.job.Path == "" || u.precision == model.Float32 {
		return
	}
	trained, err := f.Job(u.job.Reader, nil)
	// If the training job cannot be read, there is no precision to inherit. That is not an error, because old model
	// files do not contain their job.
	if err != nil || trained.Net.Int8OnlyInTraining || !trained.Net.Int8 && !trained.Net.Mixed {
		return
	}
	name := model.Int8
	if trained.Net.Mixed {
		name = "mixed"
	}
	// Ignore a decoding error here, because the spec method reports it.
	if given, _, err := u.job.Decode(); err == nil && !given.Has("precision") {
		u.job.Overrides = append(slices.Clip(u.job.Overrides), "precision="+name)
	}
}

// withoutDefaultPrecision sets a job's precision to float32 if it would otherwise be chosen automatically. The
// automatic choice is meant for new trainings, and must not affect a job that only applies existing weights.
func withoutDefaultPrecision(spec *job.Spec) *job.Spec {
	if spec.Has("precision") || len(spec.Pretrained) == 0 && spec.Scale == nil {
		return spec
	}
	if named, err := spec.With(job.Setting{Path: "precision", Value: model.Float32}); err == nil {
		return named
	}
	return spec
}
