package runscmd

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/lockstep-ml/lockstep/internal/tracking/runs"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

func (k *runsFlags) newExport() *cobra.Command {
	var mlflow, tensorboard string
	cmd := &cobra.Command{
		Use:   "export --mlflow DIR | --tensorboard DIR [RUN…]",
		Short: "Copy runs to a folder that MLflow or TensorBoard reads",
		Long: `Copy runs to a folder for MLflow or TensorBoard, all if none is named. For MLflow
the folder has the layout of its FileStore, and each job name becomes an
experiment. A run that is exported again replaces its old copy.`,
		Example: "  lockstep runs export --mlflow mlruns\n  MLFLOW_ALLOW_FILE_STORE=true mlflow ui --backend-store-uri mlruns\n" +
			"  lockstep runs export --tensorboard curves -c 10.0.0.1:7400\n  tensorboard --logdir curves",
	}
	cmd.Flags().StringVar(&mlflow, "mlflow", "", "folder to write to for MLflow, such as mlruns")
	cmd.Flags().StringVar(&tensorboard, "tensorboard", "", "folder to write to for TensorBoard")

	cmd.PreRunE = func(*cobra.Command, []string) error {
		if mlflow != "" && tensorboard != "" {
			return usererr.Usage(errors.New("--mlflow and --tensorboard cannot be combined: run the command once for each"))
		}
		if mlflow == "" && tensorboard == "" {
			return usererr.Usage(errors.New("name the folder to write to, with either --mlflow or --tensorboard"))
		}
		return nil
	}
	want := func(ids []string) *pb.RunsRequest {
		return &pb.RunsRequest{Ids: ids, Details: true, Tensorboard: tensorboard != ""}
	}
	return k.reading(cmd, want, func(cmd *cobra.Command, s source, ids []string) error {
		if len(ids) == 0 {
			all, err := runs.NewIndex(s.Store).List()
			if err != nil {
				return err
			}
			for _, r := range all.Rows {
				ids = append(ids, r.ID)
			}
		}
		if len(ids) == 0 {
			hint := "add -c HOST:PORT to export the jobs of a cluster"
			if s.cluster {
				hint = "`lockstep submit job.yaml` adds one"
			}
			return usererr.Hint(fmt.Errorf("nothing to export: there are no runs in %s", s), hint)
		}

		for _, id := range ids {
			r, err := s.Open(id)
			if err != nil {
				return usererr.Usage(err)
			}
			if mlflow != "" {
				err = runs.MLflow{Dir: mlflow}.Add(s.Store, r)
			} else {
				err = s.ExportTensorBoard(r.ID, tensorboard)
			}
			if err != nil {
				return err
			}
		}
		_, err := fmt.Fprintf(cmd.OutOrStdout(), "%s in %s\n", display.Plural(len(ids), "run"), mlflow+tensorboard)
		return err
	})
}
