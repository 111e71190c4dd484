package tuning

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/app/jobfile"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/internal/tracking/tune"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// The edition and the rules of release 0.6. Its studies do not name the defaults that have changed since.
const releasedEdition, releasedRules = 8, 4

// runAsBegun is runStudy, with the defaults of release 0.6 if that or an older one began the study.
func (t *Tuning) runAsBegun(ctx context.Context, spec *job.Spec) (report *tune.Report, other error) {
	if !tune.Predates(t.StudyFile, releasedEdition+1) {
		if report, other = t.runStudy(ctx); !errors.Is(other, tune.ErrOther) { // its early trials may have been trained again
			return report, other
		}
	}
	kept, err := t.keepReleased(ctx, spec)
	if err != nil || other != nil && kept == nil {
		return nil, cmp.Or(other, err)
	}
	if report, err = t.runStudy(ctx); errors.Is(err, tune.ErrOther) {
		return nil, cmp.Or(other, err)
	}
	if kept != nil {
		fmt.Fprintf(t.On.Log, "lockstep: the search of %s has kept %s, with which it began\n", t.StudyFile, strings.Join(kept, ", "))
	}
	return report, err
}

// keepReleased gives all trials the defaults of release 0.6, and returns those overrides. The resolved job,
// whose text identifies the study, does not name them.
func (t *Tuning) keepReleased(ctx context.Context, spec *job.Spec) (kept []string, _ error) {
	written, err := t.job.Trial(nil)
	if err != nil {
		return nil, err
	}
	var given []job.Setting
	keep := func(override string, field job.Setting) { kept, given = append(kept, override), append(given, field) }
	now := t.job.Resolved
	if now.Net.Mixed && !spec.Has("precision") {
		keep("precision=float32", spec.Copy("precision"))
	} else if draft.LacksMuonRate(spec) {
		keep("optimizer.muon.lr=0.004", spec.Copy("optimizer"))
	}
	if now.Data.Rules() >= releasedRules && !written.Has("data.rules") {
		keep(fmt.Sprint("data.rules=", releasedRules), written.Copy("data.rules"))
	}
	if now.Calibrate && nn.BaseLoss(now.Net.Loss) == "cross_entropy" && !written.Has("calibrate") {
		keep("calibrate=false", written.Copy("calibrate"))
	}
	t.File.Overrides = slices.Concat(t.File.Overrides, kept)
	t.job.Overrides = t.File.Settings()
	root, err := t.File.Root()
	if err == nil {
		spec, err = t.job.Trial(nil)
	}
	if err == nil {
		spec, err = jobfile.Resolve(ctx, spec, root, t.On.Log)
	}
	if err == nil {
		t.job.Resolved, err = spec.With(given...)
	}
	return kept, err
}
