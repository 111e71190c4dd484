package traincmd

import (
	"github.com/spf13/cobra"

	"github.com/lockstep-ml/lockstep/internal/base/edition"
	"github.com/lockstep-ml/lockstep/internal/history/resume"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/internal/workflow/training"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// fitInfo holds the information that the Python module lockstep.torch needs before it writes the job for a PyTorch
// module. None of it depends on a cluster, so the same Python call produces the same job even while the cluster is
// being upgraded.
type fitInfo struct {
	// CheckpointDir is the folder with the checkpoints of interrupted trainings. It is empty if checkpoints are
	// disabled.
	CheckpointDir string       `json:"checkpoint_dir"`
	Interrupted   []resume.Fit `json:"interrupted,omitempty"`
	// Precisions maps each precision, such as int8, to the extra job fields that Python must set for it. Python writes
	// a complete job, so this program does not add those fields later. They must not change, or trainings that were
	// interrupted under release 0.8 could not be resumed.
	Precisions map[string]map[string]int `json:"precisions"`
}

// NewFitInfo returns the hidden `lockstep fit-info` command, which the Python package calls. It takes a job name and
// prints a fitInfo as JSON.
func NewFitInfo(r job.Reader) *cobra.Command {
	var store resume.Store
	cmd := &cobra.Command{
		Use:    "fit-info NAME",
		Hidden: true,
		Args:   cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			quantized := map[string]int{"edition": edition.OutlierChannels.Since()}
			info := fitInfo{Precisions: map[string]map[string]int{"mixed": quantized, "int8": quantized}}

			if store.Dir == "" {
				// Ignore the error, because `lockstep train` warns if there is no checkpoint folder.
				store.Dir, _ = resume.DefaultDir()
			}
			if store.Dir != training.NoCheckpoints {
				info.CheckpointDir, info.Interrupted = store.Dir, store.Fits(r, args[0])
			}
			return display.JSONLine(cmd.OutOrStdout(), info)
		},
	}
	cmd.Flags().StringVar(&store.Dir, "checkpoint-dir", "", "as for train")
	return cmd
}
