package runner

import (
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/buildinfo"
	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/connection/connect"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/jobs/resolve"
	"github.com/lockstep-ml/lockstep/internal/submission/jobfile"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
	"github.com/lockstep-ml/lockstep/pkg/job"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// resolveForOlderLeader resolves the job's defaults locally if the cluster's leader runs an older release that does not
// know the job's version. It puts the resolved job into the request. The leader runs a resolved job unchanged, so the
// model has the same hash as on any other cluster.
func (c *Conn) resolveForOlderLeader(ctx context.Context, spec *job.Spec, request *pb.SubmitRequest) error {
	if request.ValidateOnly {
		return nil
	}
	leader := connect.OlderLeader(ctx, c.Nodes)
	if leader == nil {
		return nil
	}
	if err := checkConsecutive(leader); err != nil {
		return usererr.Usage(err)
	}
	if defaults.Of(spec).Version != defaults.Newest {
		return nil
	}

	// Resolving needs the data. If the job will use the cluster's own files, only the leader can resolve it.
	if _, err := spec.Data.FilesBelow(ctx, request.DataRoot); err != nil || spec.Data.Name != "" || c.on.Send == "never" {
		display.Warn(c.on.Log, fmt.Sprintf("lockstep: warning: the leader %s runs lockstep %s, so the job may get the defaults of that "+
			"older release and train a different model. To get the defaults of version %s, upgrade all coordinators",
			leader.GetId(), leader.GetVersion(), defaults.Newest.Release()))
		return nil
	}

	submitted, err := c.on.Reader.Decode(request.FileName, request.JobYaml, request.Overrides)
	if err != nil {
		return usererr.Usage(err)
	}
	reading, end := display.Reading(ctx, c.on.Log)
	given := jobfile.Job{Spec: submitted, Root: request.DataRoot}
	j, err := given.Resolve(reading)
	end()
	if err != nil {
		return err
	}
	// The leader would only complain of an unknown field, which the user has never written.
	if j.FeatureLevel() == buildinfo.FeatureLevel {
		return usererr.Usage(fmt.Errorf("this job needs features of lockstep %s, but the leading coordinator %s runs %s. "+
			"Upgrade all coordinators and workers, or get the defaults of the older release with %s",
			buildinfo.Number, leader.GetId(), leader.GetVersion(), remedy.Set("version", (defaults.Newest-1).Release())))
	}

	printChoices(c.on.Log, spec, j)
	request.JobYaml, request.Overrides = resolve.Text(j.Spec), nil
	return nil
}

// checkConsecutive returns an error if the leader is more than one release behind this program. Such a leader could
// misread the job, and lacks calls that this program relies on.
func checkConsecutive(leader *pb.Coordinator) error {
	if !buildinfo.TooOld(leader.GetVersion()) {
		return nil
	}
	return fmt.Errorf("the leader %s runs lockstep %s, which is too old for this client (lockstep %s). Upgrade the cluster to %s or "+
		"later, or submit the job with the same lockstep release as the leader",
		leader.GetId(), leader.GetVersion(), buildinfo.Number, buildinfo.Previous)
}

// printChoices prints the defaults that were chosen when a job was resolved locally. The coordinator cannot report
// them, because it receives them as explicit settings.
func printChoices(log io.Writer, given *job.Spec, j *prepare.Job) {
	for _, note := range defaults.Of(j.Spec).Notes {
		if !slices.Contains(defaults.Of(given).Notes, note) { // Skip the notes that Target.Read has already printed.
			display.Warn(log, "warning: "+note)
		}
	}
	if note := j.PrecisionNote(); note != "" {
		fmt.Fprintln(log, note)
	}
}
