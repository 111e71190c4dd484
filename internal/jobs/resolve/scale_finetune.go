package resolve

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/models/pretrained"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// Full fine-tuning sends the gradients of all parameters in every step, so its plans use few, large steps with 4-bit
// gradients. Muon needs no additional epochs for such large batches, but it can make a model forget its pretraining. A
// kind of job therefore gets Muon only after its benchmarks in bench/results/plans.md have passed.
const (
	// When fine-tuning with Muon, the batch grows by a factor of at most maxTuningGrowth, and the job keeps at least
	// minMuonTuningSteps steps.
	maxTuningGrowth, minMuonTuningSteps = 16, 100
	// muonOverTuning is the ratio of Muon's learning rate to Adam's in fine-tuning. Parameters that the Muon optimizer
	// updates with AdamW instead keep their original rate.
	muonOverTuning = 2
	// maxHeadRate is the highest AdamW learning rate to which a plan raises the new layers of a fine-tuned model. A
	// classifier's head already has this rate on one machine. At four times the rate, MiniLM became overconfident on
	// CLINC150 and lost half a point of accuracy.
	maxHeadRate = 0.01
	// headRateSlack allows a rate to exceed maxHeadRate by the error of rounding it to two digits.
	headRateSlack = 1.05
)

// fullyTuned returns the job's pretrained model if the job has exactly one and fine-tunes all of its weights.
// Otherwise it returns nil.
func fullyTuned(s *job.Spec) *job.Pretrained {
	if len(s.Pretrained) != 1 || s.Pretrained[0].Mode != pretrained.Full {
		return nil
	}
	return &s.Pretrained[0]
}

// suitsInt4 reports whether the job may use 4-bit gradients without local steps. Language models may not, because such
// coarse gradients harm their rare tokens.
func suitsInt4(s *job.Spec) bool { return fullyTuned(s) != nil && s.Data.Format != "language" }

// tunesWellWithMuon reports whether the job is of a kind that kept its quality when fine-tuned with Muon in our
// benchmarks: a text encoder for classification or tagging. In contrast, ResNet-18 lost two points.
func tunesWellWithMuon(s *job.Spec) bool {
	model := fullyTuned(s)
	if model == nil || model.Network == nil || model.Network.Kind != pretrained.TextEncoder {
		return false
	}
	if continues := s.Start.Weights != "" || model.Output == pretrained.Labels; continues || s.Has("local_steps") || slices.ContainsFunc(s.Net.Groups, hasOwnOptimizerOrSchedule) {
		return false
	}
	return s.Net.Loss.Kind == "cross_entropy" && s.Data.Format != "language"
}

// hasOwnOptimizerOrSchedule reports whether a parameter group has its own optimizer settings or schedule, which
// replacing the job's optimizer would not update.
func hasOwnOptimizerOrSchedule(g nn.Group) bool { return len(g.Optimizer) > 0 || g.Schedule.Kind != "" }

// withMuonForTuning returns a planner for the same fine-tuning job with Muon as its optimizer. It returns false if the
// job does not allow that.
func (p *planner) withMuonForTuning() (*planner, bool) {
	old := p.base.Spec.Net.Optimizer
	if !tunesWellWithMuon(p.base.Spec) || !p.suitsLargeBatches() || p.hasMuon() || !p.open("optimizer") {
		return nil, false
	}

	fields := fieldsForMuon(old)
	fields["lr"] = draft.ScaleRate(learningRate(old), muonOverTuning)
	fields["adamw_lr_factor"] = 1.0 / muonOverTuning
	fields["momentum"] = shortMomentum
	return p.switchToMuon(fields, 1)
}

// capHeadRate keeps the new layers of a fine-tuned model from getting too high a learning rate. The last argument is the
// factor by which the plan raises the job's learning rate.
//
// New layers are in parameter groups whose lr_factor multiplies the job's rate, often by 100. capHeadRate lowers those
// factors, so that a group's rate rises at most to maxHeadRate. A rate that is already higher stays as it is. The cap
// also applies to groups that the user has written, and the plan's note lists each factor that has changed.
func (p *planner) capHeadRate(d *draft.Draft, raise float64) {
	base := p.base.Spec
	if !p.fineTunes() || !hasAdamsRates(base.Net.Optimizer.Kind) {
		return
	}

	rate := learningRate(base.Net.Optimizer)
	if p.hasMuon() { // Muon leaves the last layer to AdamW.
		rate *= number("optimizer", base.Net.Optimizer, "adamw_lr_factor")
	}
	for _, g := range base.Net.Groups {
		allowed := max(maxHeadRate/(rate*g.LRFactor), 1)
		if g.LRFactor > 1 && raise > headRateSlack*allowed {
			d.Replace(g.Path+".lr_factor", max(draft.ScaleRate(g.LRFactor, allowed/raise), 1))
		}
	}
}

// tunesWithMuon reports whether the planner has switched a fine-tuning job to Muon.
func (p *planner) tunesWithMuon() bool { return p.switched && p.fineTunes() }
