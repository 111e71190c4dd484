package job

import (
	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

func feedFields() []nn.Field {
	return []nn.Field{{Name: "steps_per_epoch", Type: nn.TypeInteger, Required: true, Min: bound(1), Max: bound(1e9), Summary: "the number of batches in an epoch"}}
}

// checkFeed validates a job that has the "feed" field, which means that a client sends the batches during training. It
// rejects settings that would need the training records before the job starts.
//
// Such a job gives the same weights as training on a stored dataset with "shuffle: none", provided that every batch is
// full. Its record count and final throughput assume full batches. Long and short records are not spread evenly among
// its workers, and planning for several machines ignores the network traffic of its batches.
func (d *decoder) checkFeed(s *Spec) {
	if s.FeedSteps == 0 {
		return
	}
	if _, ok := s.Data.Options.(*dataset.Arrays); !ok && s.Data.Options != nil {
		d.fail("feed", "streaming batches from a data loader needs data of the format arrays. Use %s, or remove `feed`",
			remedy.Set("data.format", "arrays"))
	}

	for _, f := range []struct {
		path string
		used bool
	}{
		{"draws", s.Draws > 1}, {"shuffle", s.ShuffleInLane}, {"preshuffle", d.Bool("preshuffle")}, {"drop_last", s.DropLast}, {"augment", len(s.Augment) > 0},
		{"local_steps", s.Net.LocalSteps != nil}, {"calibrate", s.Calibrate}, {"data.refit", s.Data.Refit},
	} {
		if f.used {
			d.fail(f.path, "is not supported when a data loader streams the batches (the job sets `feed`). Remove this setting or `feed`")
		}
	}
	for i, f := range []dataset.Files{s.Data.Validation, s.Data.Test} {
		if !f.IsZero() && f.Path == "" {
			d.fail([]string{"data.validation", "data.test"}[i], "must be a separate file when a data loader streams the batches "+
				"(the job sets `feed`). It cannot be split from data.train, which then holds only a sample")
		}
	}
}
