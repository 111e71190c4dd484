package resolve

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/pretrained"
)

// Full fine-tuning sends all parameters in every step, so its plans take few, large steps with 4-bit gradients. Muon
// needs no more epochs for those, but it can make a model forget. A kind of job gets it only after its rows in
// bench/results/plans.md have passed.
const (
	// With Muon the batch grows by at most maxTuningGrowth, and the job keeps minMuonTuningSteps.
	maxTuningGrowth, minMuonTuningSteps = 16, 100
	// muonOverTuning is Muon's learning rate over that of Adam. The parameters that stay with AdamW keep their rate.
	muonOverTuning = 2
)

// fullyTuned returns the pretrained model of a job whose version has these plans, or nil unless there is one, in full mode.
func fullyTuned(s *job.Spec) *job.Pretrained {
	if !markOf(s).Version.Table().PlansFineTuning || len(s.Pretrained) != 1 || s.Pretrained[0].Mode != pretrained.Full {
		return nil
	}
	return &s.Pretrained[0]
}

// suitsInt4 reports whether single steps may have 4-bit gradients. Those harm the rare tokens of a language model.
func suitsInt4(s *job.Spec) bool { return fullyTuned(s) != nil && s.Data.Format != "language" }

// tunesWellWithMuon reports whether a job is of a kind that has kept its quality with Muon: a text encoder that classifies or tags.
// ResNet-18 lost two points with it.
func tunesWellWithMuon(s *job.Spec) bool {
	model := fullyTuned(s)
	if model == nil || model.Network == nil || model.Network.Kind != pretrained.TextEncoder {
		return false
	}
	if continues := s.Start.Weights != "" || model.Output == pretrained.Labels; continues || s.Has("local_steps") || slices.ContainsFunc(s.Net.Groups, hasOwnRules) {
		return false
	}
	return s.Net.Loss.Kind == "cross_entropy" && s.Data.Format != "language"
}

// hasOwnRules reports whether a group has settings that a change of the optimizer would not reach.
func hasOwnRules(g nn.Group) bool { return len(g.Optimizer) > 0 || g.Schedule.Kind != "" }

// withMuonForTuning is withMuon for a pretrained model.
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

// tunesWithMuon reports whether the plan has given Muon to a pretrained model.
func (p *planner) tunesWithMuon() bool { return p.switched && p.fineTunes() }
