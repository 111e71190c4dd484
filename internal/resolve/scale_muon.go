package resolve

import (
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// What plans expect of Muon, and of local steps with it. bench/quality/README.md has the runs that chose these numbers.
const (
	// muonRecords is the fraction of the records with which Muon reaches the quality of Adam or SGD, at their batch.
	muonRecords = 0.6
	// muonOverAdam and muonOverSGD convert a job's learning rate to Muon's, which maxMuonRate caps.
	muonOverAdam, muonOverSGD, maxMuonRate = 4, 0.1, 0.02
	// A plan with local steps has at least minRounds rounds of localSteps.
	localSteps, minRounds = 16, 40
	outerMomentum         = 0.6
	// lanesPerStretch is the number of lanes for which local steps need the records once more.
	lanesPerStretch = 8
)

// withMuon returns a planner for the one-machine job with Muon in place of its optimizer, or false if the job does not allow that.
func (p *planner) withMuon() (*planner, bool) {
	if p.fineTunes() {
		return p.withMuonForTuning()
	}

	base := p.base.Spec
	old := base.Net.Optimizer
	factor, known := map[string]float64{"adam": muonOverAdam, "adamw": muonOverAdam, "sgd": muonOverSGD}[old.Kind]
	if !known || !p.open("optimizer") || !p.open("lr") || !p.open("warmup") || !p.suitsMuon() {
		return nil, false
	}
	if old.Kind == "sgd" && p.sumsLoss() && markOf(base).Version.Table().PlansCounters { // its rate tells nothing about Muon's
		return nil, false
	}
	fields := fieldsForMuon(old)
	fields["lr"] = min(draft.ScaleRate(learningRate(old), factor), maxMuonRate)
	return p.switchToMuon(fields, muonRecords)
}

// fieldsForMuon returns the fields of another optimizer that carry over.
func fieldsForMuon(old nn.Node) object {
	fields := object{}
	for _, name := range []string{"lazy", "l1", "clip_norm", "clip_value", "max_norm", "ema"} {
		if value := old.Fields[name]; value != nil {
			fields[name] = value
		}
	}
	if old.Kind == "adamw" { // the others add their decay to the gradient
		fields["weight_decay"] = number("optimizer", old, "weight_decay")
	}
	return fields
}

// switchToMuon returns a planner for the job with Muon of some fields, which needs a fraction of the records.
// It returns false if the network has no matrix for Muon.
func (p *planner) switchToMuon(fields object, records float64) (*planner, bool) {
	j, err := p.base.variant(p.base.tunedMuon(fields))
	return &planner{base: j, scale: p.scale, records: records, switched: true}, err == nil && j.Cost().Divided > 0
}

func (p *planner) suitsMuon() bool { return measuredWithMuon(p.base.Spec) }

func (p *planner) hasMuon() bool { return p.base.Spec.Net.Optimizer.Kind == "muon" }

// setLocalSteps gives local steps to a variant with some steps, and records in each lane. It returns false if those are too few.
func (p *planner) setLocalSteps(d *draft.Draft, steps, lane int) bool {
	d.Set("local_steps", object{"steps": localSteps, "optimizer_state": "restart", "outer_momentum": outerMomentum})
	batch := p.base.Spec.GlobalBatch // the learning rate is that for it
	return steps >= minRounds*localSteps && 2*lane >= batch && (!p.base.normalizesBatch() || lane >= min(normRecords, batch))
}
