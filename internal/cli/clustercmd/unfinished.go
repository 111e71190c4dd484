package clustercmd

import (
	"context"
	"fmt"
	"io"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/userio/config"
	"github.com/lockstep-ml/lockstep/internal/userio/outfile"
	"github.com/lockstep-ml/lockstep/pkg/client"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// unfinishedPath returns the default name of the file for a job's unfinished model.
func unfinishedPath(id string) string { return id + "-unfinished" + outfile.ModelSuffix }

// downloadUnfinished writes the model of a job's last checkpoint, and reports which step it is from.
func downloadUnfinished(ctx context.Context, c *client.Client, id, path string, log io.Writer) error {
	var step int64
	err := outfile.WriteModel(ctx, path, func(w io.Writer) (err error) {
		step, err = c.DownloadUnfinished(ctx, id, w)
		return err
	})
	if err != nil {
		return err
	}

	if step == 0 {
		fmt.Fprintf(log, "%s has succeeded, so this is its final model\n", id)
	} else {
		fmt.Fprintf(log, "unfinished: the model of %s after step %d\n", id, step)
	}
	return nil
}

// adviseAfterCancel prints how to continue a cancelled job, with the same settings or with others.
func adviseAfterCancel(cmd *cobra.Command, j *pb.Job) {
	if j.GetState() != pb.JobState_JOB_STATE_CANCELLED || j.GetStartedAt() == nil && len(j.GetCheckpoints()) == 0 {
		return
	}
	weights, err := filepath.Abs(unfinishedPath(j.GetId()))
	if err != nil {
		return
	}

	// Repeat the flags that select the cluster, so that the commands can be copied.
	arguments := j.GetId()
	cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
		if f.Name == "json" || !config.OnCommandLine(cmd.Flags(), f.Name) {
			return
		}
		value := f.Value.String()
		if list, ok := f.Value.(pflag.SliceValue); ok {
			value = strings.Join(list.GetSlice(), ",")
		}
		arguments += fmt.Sprintf(" --%s=%s", f.Name, remedy.ShellWord(value))
	})
	if len(j.GetCheckpoints()) == 0 {
		fmt.Fprintf(cmd.ErrOrStderr(), "the job has no checkpoint yet; if its workers are still saving one, `lockstep download %s --unfinished` waits for it\n", arguments)
		return
	}
	fmt.Fprintf(cmd.ErrOrStderr(), `to continue it unchanged:
  lockstep resume %[1]s
to continue it with other settings, download its weights:
  lockstep download %[1]s --unfinished
and repeat your submit command with the new settings and %[2]s
`, arguments, remedy.Set("start.weights", weights))
}
