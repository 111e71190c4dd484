package modelcmd

import (
	"errors"
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/model"
)

// precision is the flag for model.Options.Precision.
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

// inheritPrecision gives the job of --job the precision that f was trained in, unless it names one.
func (u *modelUse) inheritPrecision(f *model.File) {
	if u.job.Path == "" || u.precision == model.Float32 {
		return
	}
	trained, err := f.Job(u.job.Reader, nil)
	if err != nil || !trained.Net.Int8 && !trained.Net.Mixed { // old files have no job
		return
	}
	name := model.Int8
	if trained.Net.Mixed {
		name = "mixed"
	}
	if given, _, err := u.job.Decode(); err == nil && !given.Has("precision") { // spec reports the error
		u.job.Overrides = append(slices.Clip(u.job.Overrides), "precision="+name)
	}
}

// withoutDefaultPrecision keeps a job that only applies weights from getting the precision of a new training.
func withoutDefaultPrecision(spec *job.Spec) *job.Spec {
	if spec.Has("precision") || len(spec.Pretrained) == 0 && spec.Scale == nil {
		return spec
	}
	if named, err := spec.With(job.Setting{Path: "precision", Value: model.Float32}); err == nil {
		return named
	}
	return spec
}
