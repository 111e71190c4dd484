package resolve

import (
	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/base/edition"
	"github.com/lockstep-ml/lockstep/internal/format/hfconfig"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// Releases up to 0.7 marked neither resolved jobs nor searches, and the job in a model file never has a mark.
// This file has all guesses at those.

// guessMark returns the mark of an unmarked job. One that leaves nothing open counts as resolved, whoever wrote
// it, so that no later default changes its model.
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

// namesTraining reports whether a job has the fields that every release has given to pretrained models.
func namesTraining(spec *job.Spec) bool {
	return spec.Has("groups") && spec.Has("optimizer") && spec.Has("global_batch") && spec.Has("lanes")
}

// recognizeByGroups repeats the guess of release 0.7, which it made after pinning, for the trials of its searches.
func recognizeByGroups(spec *job.Spec) *job.Spec {
	record := defaults.Of(spec)
	if record.Version.Table().GroupsEndDefaults && namesTraining(spec) {
		record.Resolved = true
	}
	return draft.WithRecord(spec, record)
}

// SearchVersions returns the defaults that a stored search may have begun with, the likeliest first. stated is 0
// if it names none, and before07 says that it is known to be older than release 0.7.
func SearchVersions(stated defaults.Version, before07 bool) []defaults.Version {
	switch {
	case stated != 0:
		return []defaults.Version{stated}
	case before07:
		return []defaults.Version{defaults.Release06}
	}
	return []defaults.Version{defaults.Release07, defaults.Release06} // 0.7 may have trained the trials of 0.6 again
}

// SearchKey returns the text of a resolved job by which a study file recognizes it. It lacks what release 0.6 did not write.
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
