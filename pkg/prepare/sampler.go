package prepare

import (
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// trainingSampler returns the sampler of the records that a job trains or refits on.
func trainingSampler(spec *job.Spec, m *shard.Manifest) (*shard.Dealer, error) {
	d, err := shard.NewDealer(m, spec.Seed, spec.Lanes, spec.GlobalBatch)
	if err != nil {
		return nil, err
	}
	if spec.InOrder {
		d.KeepOrder()
	}
	if err := d.SetDraws(max(spec.Draws, 1)); err != nil {
		return nil, nn.Error{Path: "draws", Msg: err.Error()}
	}
	if spec.DropLast {
		if err := d.DropLast(); err != nil {
			return nil, nn.Error{Path: "drop_last", Msg: err.Error()}
		}
	}
	return d, nil
}
