package resolve

import (
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// These constants describe what the planner expects from the Muon optimizer, with and without local steps.
// bench/quality/README.md has the runs from which they were chosen.
const (
	// muonRecords is the amount of training that Muon needs to reach the quality of Adam or SGD at the same batch size.
	// It is a fraction of the number of records that Adam or SGD would process.
	muonRecords = 0.6
	// muonOverAdam and muonOverSGD are the factors that convert a learning rate for Adam or SGD to one for Muon. The
	// result is capped at maxMuonRate.
	muonOverAdam, muonOverSGD, maxMuonRate = 4, 0.1, 0.02
	// In a plan with local steps, workers synchronize once every localSteps steps. The job must have at least minRounds
	// such rounds.
	localSteps, minRounds = 16, 40
	outerMomentum         = 0.6
	// lanesPerStretch sets how much longer a job must train if it uses local SGD. With L lanes (slices of the batch),
	// it needs 1 + L/lanesPerStretch times as many records.
	lanesPerStretch = 8
)

// withMuon returns a planner for the one-machine job with its optimizer replaced by Muon. It returns false if the job
// does not allow that.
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
	// With a summed loss, SGD's learning rate is no guide to Muon's.
	if old.Kind == "sgd" && p.sumsLoss() {
		return nil, false
	}
	fields := fieldsForMuon(old)
	fields["lr"] = min(draft.ScaleRate(learningRate(old), factor), maxMuonRate)
	return p.switchToMuon(fields, muonRecords)
}

// fieldsForMuon returns the settings of the job's original optimizer that remain valid when it is replaced by Muon.
func fieldsForMuon(old nn.Node) object {
	fields := object{}
	for _, name := range []string{"lazy", "l1", "clip_norm", "clip_value", "max_norm", "ema"} {
		if value := old.Fields[name]; value != nil {
			fields[name] = value
		}
	}
	// Only AdamW's weight decay is decoupled like Muon's. The other optimizers add it to the gradient.
	if old.Kind == "adamw" {
		fields["weight_decay"] = number("optimizer", old, "weight_decay")
	}
	return fields
}

// switchToMuon returns a planner for the job with Muon as its optimizer, configured by the given fields. The last
// argument is the fraction of the original training that Muon is expected to need. It returns false if the network has
// no weight matrix that Muon would update.
func (p *planner) switchToMuon(fields object, records float64) (*planner, bool) {
	j, err := p.base.variant(p.base.tunedMuon(fields))
	return &planner{base: j, scale: p.scale, records: records, switched: true}, err == nil && j.Cost().Divided > 0
}

func (p *planner) suitsMuon() bool { return measuredWithMuon(p.base.Spec) }

func (p *planner) hasMuon() bool { return p.base.Spec.Net.Optimizer.Kind == "muon" }

// setLocalSteps turns on local SGD in a draft of the job. The arguments are the job's total number of steps, and its
// number of records per lane (slice of the batch). It returns false if either is too small for local SGD.
func (p *planner) setLocalSteps(d *draft.Draft, steps, lane int) bool {
	d.Set("local_steps", object{"steps": localSteps, "optimizer_state": "restart", "outer_momentum": outerMomentum})
	batch := p.base.Spec.GlobalBatch // The learning rate was chosen for this batch size.
	return steps >= minRounds*localSteps && 2*lane >= batch && (!p.base.normalizesBatch() || lane >= min(normRecords, batch))
}
