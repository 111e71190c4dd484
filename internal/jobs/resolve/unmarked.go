package resolve

import (
	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/base/edition"
	"github.com/lockstep-ml/lockstep/internal/format/hfconfig"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// A mark records a job's version of the defaults, and whether the job is already resolved. Releases up to 0.7 wrote no
// marks for jobs or hyperparameter searches, and the job inside a model file never has one. This file contains all code
// that guesses a missing mark.

// guessMark guesses the version of a job that states none, and whether it is resolved. A job that specifies all
// settings counts as resolved, no matter who wrote it, so that newer defaults cannot change its model.
func guessMark(spec *job.Spec) defaults.Mark {
	switch {
	case !looksResolved(spec):
		return defaults.Mark{Version: defaults.Newest}
	case spec.Edition > edition.First:
		return defaults.Mark{Version: defaults.Release08, Resolved: true}
	}
	return defaults.Mark{Version: defaults.Release07, Resolved: true}
}

func looksResolved(spec *job.Spec) bool {
	if len(spec.Pretrained) > 0 {
		return spec.Pinned() && namesTraining(spec)
	}
	return spec.Auto == nil && !spec.NeedsPlan() && !leavesMuonOpen(spec)
}

// namesTraining reports whether the job specifies all training fields that every release has written into a resolved
// job with pretrained models.
func namesTraining(spec *job.Spec) bool {
	return spec.Has("groups") && spec.Has("optimizer") && spec.Has("global_batch") && spec.Has("lanes")
}

// recognizeByGroups marks a job as needing no further defaults if it specifies its parameter groups, optimizer, batch
// size and number of lanes (batch slices). It affects only jobs with the defaults of old releases. Release 0.7 made
// this guess after pinning a job's pretrained models, and the trials of its hyperparameter searches must still get the
// same settings.
func recognizeByGroups(spec *job.Spec) *job.Spec {
	record := defaults.Of(spec)
	if record.Version.Table().GroupsEndDefaults && namesTraining(spec) {
		record.Resolved = true
	}
	return draft.WithRecord(spec, record)
}

// SearchVersions returns the versions of the defaults with which a stored hyperparameter search may have started, the
// most likely first. The first argument is the version that the search records, or 0. The second is true if the search
// is known to be older than release 0.7.
func SearchVersions(stated defaults.Version, before07 bool) []defaults.Version {
	switch {
	case stated != 0:
		return []defaults.Version{stated}
	case before07:
		return []defaults.Version{defaults.Release06}
	}
	// Release 0.7 may have retrained the trials of a search that 0.6 started.
	return []defaults.Version{defaults.Release07, defaults.Release06}
}

// SearchKey returns the text that identifies a resolved job in the study file of a hyperparameter search. It omits
// fields that release 0.6 did not write, so that old study files still match.
func SearchKey(spec *job.Spec) ([]byte, error) {
	d := &draft.Draft{Spec: spec}
	if defaults.Of(spec).Version == defaults.Release06 && chose(spec, "data.rules") && spec.Data.Rules() == int(d.Defaults().DataRules) {
		d.Replace("data.rules", nil)
	}
	spec, err := d.Apply()
	if err != nil {
		return nil, err
	}
	return hfconfig.Strip(spec.Canonical()), nil
}
