package datacmd

import (
	"fmt"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/submission/jobfile"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
)

// newValuesNote announces the second training that measures new values. It returns "" if n is nil.
func newValuesNote(n *prepare.NewValues) string {
	if n == nil {
		return ""
	}
	note := fmt.Sprintf("the values of %q repeat and explain much of the target, ", n.Column)
	if n.Unmeasured != "" {
		return note + "but there will be no score for new values, because " + n.Unmeasured
	}
	return note + "so train also measures new values, with a second training"
}

// maskedNote reports how many answers in the training chats are marked to be excluded from the loss. It returns "" if
// there are none.
func maskedNote(data *dataset.Summary) string {
	if data == nil || data.Train.Text == nil || data.Train.Text.Masked == nil {
		return ""
	}

	var counts []string
	for _, mark := range data.Train.Text.Masked {
		counts = append(counts, fmt.Sprintf("%s masked by %q", display.Plural(int(mark.Count), "answer"), mark.Name))
	}
	return "the training data have " + strings.Join(counts, ", and ")
}

// featureCacheNote returns a sentence that explains for which records the workers cache the output of frozen layers.
func featureCacheNote(c *jobfile.Checked, features int) string {
	records := "for training and test records"
	if len(c.Spec.Augment) > 0 {
		records = "only for test records, because training records are augmented"
	}
	if c.Spec.Workers.Features == 0 {
		records = "for no records, because workers.features is 0"
	}
	return fmt.Sprintf("frozen layers compute %s per record, which workers cache %s", display.Plural(features, "number"), records)
}
