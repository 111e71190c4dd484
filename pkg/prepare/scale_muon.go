package prepare

import (
	"cmp"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// What plans expect of Muon, and of local steps with it. bench/quality/README.md has the runs that chose these numbers.
const (
	// muonRecords is the fraction of the records with which Muon reaches the quality of Adam or SGD, at their batch.
	muonRecords = 0.6
	// muonOverAdam and muonOverSGD convert a job's learning rate to Muon's, which maxMuonRate caps.
	muonOverAdam, muonOverSGD, maxMuonRate = 4, 0.1, 0.02
	// A job of fewer than shortRun steps gets shortMomentum.
	shortRun, shortMomentum = 5000, 0.8
	// A plan with local steps has at least minRounds rounds of localSteps.
	localSteps, minRounds = 16, 40
	outerMomentum         = 0.6
	// lanesPerStretch is the number of lanes for which local steps need the records once more.
	lanesPerStretch = 8
)

// withMuon returns a planner for the one-machine job with Muon in place of its optimizer, or false if the job does not allow that.
func (p *planner) withMuon() (*planner, bool) {
	base := p.base.Spec
	old, schedule := base.Net.Optimizer, base.Net.Schedule
	factor, known := map[string]float64{"adam": muonOverAdam, "adamw": muonOverAdam, "sgd": muonOverSGD}[old.Kind]
	if !known || !p.open("optimizer") || !p.open("lr") || !p.open("warmup") || !p.suitsMuon() {
		return nil, false
	}
	fields := object{"lr": min(draft.ScaleRate(learningRate(old), factor), maxMuonRate), "beta1": scaledBeta1, "beta2": scaledBeta2}
	for _, name := range []string{"lazy", "l1", "clip_norm", "clip_value", "max_norm", "ema"} {
		if value := old.Fields[name]; value != nil {
			fields[name] = value
		}
	}
	if old.Kind == "adamw" { // the others add their decay to the gradient
		fields["weight_decay"] = number("optimizer", old, "weight_decay")
	}
	if steps, _ := p.base.Length(); steps < shortRun {
		fields["momentum"] = shortMomentum
	}
	d := &draft.Draft{Spec: base}
	d.Replace("optimizer", object{"muon": fields})
	if schedule.Kind != "one_cycle" {
		replaceFields(d, "schedule", nn.Node{Kind: "cosine", Fields: schedule.Fields}, object{"hold": cmp.Or(schedule.Fields["hold"], any(scaledHold))})
	}
	j, ok := p.apply(d)
	return &planner{base: j, data: p.data, scale: p.scale, records: muonRecords}, ok && j.Cost().Divided > 0
}

// suitsMuon reports whether the job is of a kind on which Muon has been measured: it learns from images or predicts
// the next token, from scratch.
func (p *planner) suitsMuon() bool {
	s := p.base.Spec
	return slices.Contains([]string{"images", "idx", "text", "language"}, s.Data.Format) && draft.SuitsMuon(s) &&
		!s.Has("recipe") && !s.Has("local_steps")
}

func (p *planner) hasMuon() bool { return p.base.Spec.Net.Optimizer.Kind == "muon" }

// setLocalSteps gives local steps to a variant with some steps, and records in each lane. It returns false if those are too few.
func (p *planner) setLocalSteps(d *draft.Draft, steps, lane int) bool {
	d.Set("local_steps", object{"steps": localSteps, "optimizer_state": "restart", "outer_momentum": outerMomentum})
	batch := p.base.Spec.GlobalBatch // the learning rate is that for it
	return steps >= minRounds*localSteps && 2*lane >= batch && (!p.base.normalizesBatch() || lane >= min(normRecords, batch))
}
