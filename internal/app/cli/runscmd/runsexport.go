package runscmd

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/lockstep-ml/lockstep/internal/app/display"
	"github.com/lockstep-ml/lockstep/internal/app/usererr"
	"github.com/lockstep-ml/lockstep/internal/tracking/runs"
)

func (k *runsFlags) newExport() *cobra.Command {
	var to runs.MLflow
	cmd := &cobra.Command{
		Use:   "export --mlflow DIR [RUN…]",
		Short: "Copy runs to a folder that MLflow reads",
		Long: `Copy runs to a folder in the layout of MLflow's FileStore, all if none is named.
Each job name becomes an experiment. A run that is exported again replaces its
old copy.`,
		Example: "  lockstep runs export --mlflow mlruns\n  MLFLOW_ALLOW_FILE_STORE=true mlflow ui --backend-store-uri mlruns",
		RunE: func(cmd *cobra.Command, args []string) error {
			s, err := k.store()
			if err != nil {
				return err
			}
			if len(args) == 0 {
				all, err := runs.NewIndex(s).List()
				if err != nil {
					return err
				}
				for _, r := range all.Rows {
					args = append(args, r.ID)
				}
			}
			for _, id := range args {
				r, err := s.Open(id)
				if err != nil {
					return usererr.Usage(err)
				}
				if err := to.Add(s, r); err != nil {
					return err
				}
			}
			_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s in %s\n", display.Plural(len(args), "run"), to.Dir)
			return err
		},
	}
	cmd.Flags().StringVar(&to.Dir, "mlflow", "", "folder to write to, such as mlruns")
	_ = cmd.MarkFlagRequired("mlflow") // This cannot fail, because the flag has just been defined.
	return cmd
}
