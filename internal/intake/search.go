package intake

import (
	"bytes"
	"context"

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/search"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// Search is a hyperparameter search that has been validated against its job.
type Search struct {
	Plan      *search.Search
	Objective search.Objective
	Warnings  []string
	// Epochs and EarlyStop have the same meaning as in search.Study.
	Epochs    int
	EarlyStop bool
	// JobYAML is the job from which the trials are derived, if that is not the job of the request (see [search.Job.Since]).
	JobYAML []byte
}

// Search parses the hyperparameter search in r.Search, and checks that it is valid for the job in r.Job.
func (in *Intake) Search(ctx context.Context, r Request) (Search, error) {
	return searchStep().call(ctx, in, in.quick, r)
}

func searchStep() step[Search] { return step[Search]{"search", readSearch} }

func searchJob(reader job.Reader, r Request) *search.Job {
	return &search.Job{Reader: reader, File: r.fileName(), Text: r.Job.JobYaml, Overrides: r.Job.Overrides}
}

func readSearch(_ context.Context, reader job.Reader, r Request) (s Search, err error) {
	j := searchJob(reader, r)
	baseline, err := reader.DecodeResolved(j.File, r.Resolved)
	if err != nil {
		return s, err
	}
	j.Resolved = baseline.Spec()
	section := r.Search.SearchYaml
	if len(section) == 0 {
		section = j.Text
	} else if err := job.CheckSyntax("the search section", section); err != nil {
		return s, err
	}
	if s.Plan, err = search.Parse(section, int(r.Search.Trials), r.Search.Method); err != nil {
		return s, err
	}
	if written, err := j.Trial(nil); err != nil || !defaults.Of(written).Resolved && defaults.Of(j.Resolved).Version != defaults.Newest {
		j = j.Since(baseline)
		s.JobYAML = j.Text
	}
	s.Warnings, err = j.Check(s.Plan)
	study := j.Study(s.Plan, 0)
	s.Objective, s.Epochs, s.EarlyStop = j.Objective(s.Plan), study.Epochs, study.EarlyStop
	return s, err
}

// Unsearched returns a warning if a job that is submitted for a single training run has a search section, which will be
// ignored.
func (in *Intake) Unsearched(ctx context.Context, r Request) []string {
	if !bytes.Contains(r.Job.JobYaml, []byte("search")) {
		return nil
	}
	notes, _ := unsearchedStep().call(ctx, in, in.quick, r) // Ignore errors: the job has already been validated.
	return notes
}

func unsearchedStep() step[[]string] {
	return step[[]string]{"unsearched", func(_ context.Context, _ job.Reader, r Request) ([]string, error) {
		if !search.HasSearch(r.Job.JobYaml) {
			return nil, nil
		}
		return []string{search.Unsearched}, nil
	}}
}

// IsBaseline reports whether a trial's overrides, r.Settings, leave the job unchanged.
func (in *Intake) IsBaseline(ctx context.Context, r Request) (bool, error) {
	return baselineStep().call(ctx, in, in.quick, r)
}

func baselineStep() step[bool] {
	return step[bool]{"is-baseline", func(_ context.Context, reader job.Reader, r Request) (bool, error) {
		return searchJob(reader, r).IsBaseline(r.Settings), nil
	}}
}
