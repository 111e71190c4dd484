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

// These are the default settings of the Muon optimizer for new jobs, with or without a cluster plan. Resolving writes
// them into the job, so that the defaults of package nn, on which stored jobs rely, need not change.
const (
	// A job with fewer than shortRun steps gets shortMomentum as its momentum.
	shortRun, shortMomentum = 5000, 0.8
	// muonWidth is the largest network width for which Muon's default learning rate, maxMuonRate, was measured. The
	// spectral norm of an update grows with the square root of the width, so the default rate of wider networks is
	// reduced by the same factor.
	muonWidth = 128
)

// measuredWithMuon reports whether the job is of a kind for which Muon's settings were measured: training from scratch
// on images or on next-token prediction.
func measuredWithMuon(s *job.Spec) bool {
	return slices.Contains([]string{"images", "idx", "text", "language"}, s.Data.Format) && draft.SuitsMuon(s) &&
		!s.Has("recipe") && !s.Has("local_steps") &&
		!slices.ContainsFunc(s.Net.Groups, hasOwnOptimizerOrSchedule)
}

// leavesMuonOpen reports whether the job should get Muon's tuned default settings. A job that specifies a learning rate
// does not, because the user tuned that rate together with the other settings as they are.
func leavesMuonOpen(s *job.Spec) bool {
	return s.Net.Optimizer.Kind == "muon" && s.Net.Optimizer.Fields["lr"] == nil && measuredWithMuon(s)
}

// muon fills in the tuned settings for a job that selects the Muon optimizer without a learning rate. Cluster plans use
// the same settings.
func (r *resolver) muon(context.Context) (*job.Spec, error) {
	// A job with a "scale" section is adapted to its cluster later, and gets a note then. It needs no note here about
	// missing Muon settings.
	if r.spec.Scale != nil && !leavesMuonOpen(r.spec) {
		return r.spec, nil
	}
	if r.spec.Net.Optimizer.Kind != "muon" || !measuredWithMuon(r.spec) {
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

// defaultMuon is like tunedMuon, but also adds a warm-up if the job does not specify a schedule.
func (j *Fitted) defaultMuon(fields object) *draft.Draft {
	d := j.tunedMuon(fields)
	if !j.Spec.Has("schedule") {
		steps, _ := j.Length()
		d.Replace("schedule.cosine.warmup", steps/20)
	}
	return d
}

// noteUntunedMuon adds a note that lists the tuned settings which the job misses because it specifies Muon's learning
// rate. A job that also specifies both betas and a schedule counts as tuned by its user, and gets no note.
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
	if err != nil { // The tuned settings conflict with the job's other settings, so do not suggest them.
		return j.Spec
	}
	d.Note("optimizer.muon.lr is set, so the job does not get the tuned Muon defaults for " + strings.Join(lost, ", ") +
		"; to keep those, use " + remedy.Set("optimizer", tuned.Value("optimizer")) + " and " + remedy.Set("schedule", tuned.Value("schedule")))
	return d.Spec
}

// tunedMuon returns a draft of the job that uses Muon with the given optimizer fields. It adds lower betas, a lower
// momentum for short jobs, and a schedule that holds the learning rate before decaying it.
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

// width returns the highest rank that any weight matrix of the network can have. Convolution filters count as matrices
// with one row per output channel.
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
