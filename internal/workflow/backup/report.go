package backup

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/lockstep-ml/lockstep/internal/base/suggest"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/pkg/client"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// maxRemembered is how many recent jobs, searches and dataset versions a worker remembers, of each kind. After a
// restore, the cluster uses these lists to find out what it has lost. See cluster.State.Memo.
const maxRemembered = 100

// Report prints what happened after the cluster was reset to an earlier state, for example by restoring a backup. It
// lists what was restored, what the cluster has recovered since then, and what is lost.
func Report(ctx context.Context, c *client.Client, out io.Writer) error {
	r, err := c.Report(ctx)
	if err != nil {
		return err
	}
	// Workers remember only their last maxRemembered jobs. If the number of jobs that they reported after the restore
	// reaches that limit, older losses may have gone unnoticed.
	remembered := len(r.Lost)
	for _, f := range r.Found {
		remembered += int(f.Jobs)
	}

	wentBack := len(r.CameBack)+len(r.Found) > 0
	found, lost := findings(slices.DeleteFunc(r.Found, func(f *pb.Finding) bool { return int(f.Jobs)+len(f.Datasets)+len(f.Revoked) == 0 })), losses(r)
	for _, o := range r.Orphans {
		found = append(found, fmt.Sprintf("worker %s has a model of an unknown job: copy %s from there", o.WorkerId, o.Path))
	}
	if !wentBack && len(found)+len(lost) == 0 {
		_, err = fmt.Fprintln(out, "the cluster shows no sign of having lost recent state, and has all its models")
		return err
	}
	section := func(title string, lines []string) {
		fmt.Fprintf(out, "%s:\n  %s\n", title, cmp.Or(strings.Join(lines, "\n  "), "nothing"))
	}
	section("came back", findings(r.CameBack))
	section("found since", found)
	section("lost, as far as is known", lost)
	if remembered >= maxRemembered {
		fmt.Fprintf(out, "workers remember only the last %d jobs, searches and versions of datasets: earlier ones may be lost too\n", maxRemembered)
	}
	if len(r.AbsentWorkers) > 0 {
		_, err = fmt.Fprintf(out, "absent workers may remember more (%s): run `lockstep cluster report` when they are back\n", suggest.Shortened(r.AbsentWorkers))
	}
	return err
}

func findings(all []*pb.Finding) (lines []string) {
	for _, f := range all {
		var parts []string
		if ids := strings.Join(f.JobIds, ", "); int(f.Jobs) > len(f.JobIds) {
			parts = append(parts, fmt.Sprintf("%d jobs (…, %s)", f.Jobs, ids))
		} else if f.Jobs > 0 {
			parts = append(parts, fmt.Sprintf("%s (%s)", display.Plural(int(f.Jobs), "job"), ids))
		}
		if len(f.Datasets) > 0 {
			parts = append(parts, "datasets "+suggest.Shortened(f.Datasets))
		}
		if len(f.Revoked) > 0 {
			parts = append(parts, "revoked "+strings.Join(f.Revoked, ", "))
		}
		lines = append(lines, strings.TrimSuffix(fmt.Sprintf("%s  from %s: %s", minute(f.At), f.Source, strings.Join(parts, "; ")), ": "))
	}
	return lines
}

// losses returns the report's lines about everything that is lost. It never abbreviates a list, because the operator
// must act on each item.
func losses(r *pb.ReportResponse) (lines []string) {
	for _, j := range r.Lost {
		what := strings.TrimSuffix(j.Id+" of "+j.Owner, " of ")
		if strings.Contains(j.Id, "@") {
			lines = append(lines, fmt.Sprintf("dataset %s, added %s: add its files again, and name the new version in job files that pin it", what, minute(j.SubmittedAt)))
		} else {
			lines = append(lines, fmt.Sprintf("%s, submitted %s: submit it again", what, minute(j.SubmittedAt)))
		}
	}
	if len(r.MissingModels) > 0 {
		lines = append(lines, fmt.Sprintf("%s (%s), unless a worker is sending them now: start those that trained them, or restore a backup with models",
			display.Plural(len(r.MissingModels), "model"), strings.Join(slices.Sorted(maps.Keys(r.MissingModels)), ", ")))
	}
	if len(r.MissingUploads) > 0 {
		lines = append(lines, fmt.Sprintf("the data of %s, unless a worker has them: submit a job with the same files or add its dataset again, and resume what has failed",
			strings.Join(r.MissingUploads, ", ")))
	}
	if len(r.MissingCheckpoints) > 0 {
		lines = append(lines, fmt.Sprintf("the checkpoints of %s, unless a worker has them: start their workers, or they train from the beginning", strings.Join(r.MissingCheckpoints, ", ")))
	}
	if len(r.MissingDatasets) > 0 {
		lines = append(lines, fmt.Sprintf("datasets (%s): add their files again with `lockstep data add NAME PATH`, for each version that `lockstep data list` shows. "+
			"What you add last becomes the newest version, so end with the current files", strings.Join(r.MissingDatasets, ", ")))
	}
	return lines
}

func minute(t *timestamppb.Timestamp) string { return t.AsTime().Local().Format("2006-01-02 15:04") }
