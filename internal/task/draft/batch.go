package draft

import "github.com/lockstep-ml/lockstep/pkg/job"

// BatchLossField is the job field that lists the batch sizes for a composed loss that is computed over the whole batch.
const BatchLossField = "loss.composed.batch"

// BatchDefinesLoss reports whether the loss of a record depends on the other records in its batch, as a contrastive
// loss does. Changing global_batch then changes the loss function, and local steps are not possible.
func BatchDefinesLoss(s *job.Spec) bool {
	entries, _ := s.Value(BatchLossField).([]any)
	return len(entries) > 0 || s.Net.Loss.Kind == "contrastive" || s.Contrastive()
}
