package job

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
)

// FindsAnomalies reports whether the job is for anomaly detection, which means that it trains an autoencoder on a table
// without a target column.
func (s *Spec) FindsAnomalies() bool {
	table, ok := s.Data.Options.(*dataset.CSV)
	return ok && table.Target == "" && slices.Contains([]string{"autoencoder", "denoising_autoencoder", "variational_autoencoder"}, s.Net.Recipe.Kind)
}
