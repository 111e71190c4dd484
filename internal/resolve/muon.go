package resolve

import (
	"cmp"
	"context"
	"math"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// Muon's settings for new jobs, with or without a plan. Resolving writes them into the job, so the defaults of
// package nn stay those of stored jobs.
const (
	// A job of fewer than shortRun steps gets shortMomentum.
	shortRun, shortMomentum = 5000, 0.8
	// muonWidth is the largest network width at which maxMuonRate was measured. The spectral norm of an update
	// grows with the root of the width, so the default rate of wider ones falls with it.
	muonWidth = 128
)

// measuredWithMuon reports whether a job learns from images or predicts the next token, from scratch.
func measuredWithMuon(s *job.Spec) bool {
	return slices.Contains([]string{"images", "idx", "text", "language"}, s.Data.Format) && draft.SuitsMuon(s) &&
		!s.Has("recipe") && !s.Has("local_steps") &&
		!slices.ContainsFunc(s.Net.Groups, hasOwnRules)
}

// leavesMuonOpen reports whether a job gets Muon's settings. A named rate was tuned with the other settings as they are.
func leavesMuonOpen(s *job.Spec) bool {
	return s.Net.Optimizer.Kind == "muon" && s.Net.Optimizer.Fields["lr"] == nil && measuredWithMuon(s)
}

// muon gives the settings of plans to a job that names Muon, but no learning rate.
func (r *resolver) muon(context.Context) (*job.Spec, error) {
	if r.spec.Scale != nil && !leavesMuonOpen(r.spec) { // the plan has a note of its own
		return r.spec, nil
	}
	if r.spec.Net.Optimizer.Kind != "muon" || !measuredWithMuon(r.spec) || !r.defaults().TunesMuon {
		return r.spec, nil
	}
	j, err := r.fitted()
	if err != nil {
		return nil, err
	}

	if !leavesMuonOpen(r.spec) {
		return j.noteUntunedMuon(), nil
	}

	rate := draft.ScaleRate(maxMuonRate, math.Sqrt(min(muonWidth/float64(j.width()), 1)))
	d := j.defaultMuon(draft.Overlay(j.Spec.Net.Optimizer.Fields, object{"lr": rate}))
	d.Because("optimizer.muon.lr", "%g up to a width of %d, and less beyond; the network has %d", maxMuonRate, muonWidth, j.width())
	steps, _ := j.Length()
	d.NoteReplaced("schedule", object{"cosine": object{"warmup": steps / 20}})
	return d.Apply()
}

// defaultMuon is tunedMuon with a warm-up, unless the job names a schedule.
func (j *Fitted) defaultMuon(fields object) *draft.Draft {
	d := j.tunedMuon(fields)
	if !j.Spec.Has("schedule") {
		steps, _ := j.Length()
		d.Replace("schedule.cosine.warmup", steps/20)
	}
	return d
}

// noteUntunedMuon says what a job lacks because it names Muon's rate. One with betas and a schedule is tuned by hand.
func (j *Fitted) noteUntunedMuon() *job.Spec {
	d := &draft.Draft{Spec: j.Spec}
	lost := slices.DeleteFunc([]string{"beta1", "beta2"}, func(name string) bool { return d.Net.Optimizer.Fields[name] != nil })
	if !d.Has("schedule") {
		lost = append(lost, "schedule")
	}
	if len(lost) == 0 {
		return j.Spec
	}
	if steps, _ := j.Length(); steps < shortRun && d.Net.Optimizer.Fields["momentum"] == nil {
		lost = slices.Insert(lost, 0, "momentum")
	}
	if d.Net.Schedule.Kind == "cosine" && d.Net.Schedule.Fields["hold"] == nil {
		lost = append(lost, "hold")
	}

	tuned, err := j.defaultMuon(d.Net.Optimizer.Fields).Apply()
	if err != nil { // the job's other settings rule them out
		return j.Spec
	}
	d.Note("optimizer.muon.lr is named, so the job does not get Muon's tuned " + strings.Join(lost, ", ") +
		"; to keep those, use " + remedy.Set("optimizer", tuned.Value("optimizer")) + " and " + remedy.Set("schedule", tuned.Value("schedule")))
	return d.Spec
}

// tunedMuon returns the job with Muon of some fields. It adds short running means, and a rate that is held and then falls.
func (j *Fitted) tunedMuon(fields object) *draft.Draft {
	d, tuned := &draft.Draft{Spec: j.Spec}, object{"beta1": scaledBeta1, "beta2": scaledBeta2}
	if steps, _ := j.Length(); steps < shortRun {
		tuned["momentum"] = shortMomentum
	}
	d.Replace("optimizer", object{"muon": draft.Overlay(tuned, fields)})
	if schedule := d.Net.Schedule; schedule.Kind != "one_cycle" {
		replaceFields(d, "schedule", nn.Node{Kind: "cosine", Fields: schedule.Fields}, object{"hold": cmp.Or(schedule.Fields["hold"], any(scaledHold))})
	}
	return d
}

// width returns the highest rank that a matrix of the network can have, with flattened filters.
func (j *Fitted) width() int {
	widest := 1
	for _, t := range j.Plan.Tensors() {
		if len(t.Shape) < 2 {
			continue
		}
		columns := 1
		for _, n := range t.Shape[1:] {
			columns *= n
		}
		widest = max(widest, min(t.Shape[0], columns))
	}
	return widest
}
