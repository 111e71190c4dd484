package draft

import "github.com/lockstep-ml/lockstep/pkg/job"

// BatchLossField lists the batch sizes of a loss of the whole batch.
const BatchLossField = "loss.composed.batch"

// BatchDefinesLoss reports whether the loss of a record depends on the others in its batch. Another global_batch
// is then another loss, and lanes cannot take local steps.
func BatchDefinesLoss(s *job.Spec) bool {
	entries, _ := s.Value(BatchLossField).([]any)
	return len(entries) > 0 || s.Net.Loss.Kind == "contrastive" || s.Contrastive()
}
