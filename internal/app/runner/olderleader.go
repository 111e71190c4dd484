package runner

import (
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/app/connect"
	"github.com/lockstep-ml/lockstep/internal/app/display"
	"github.com/lockstep-ml/lockstep/internal/app/usererr"
	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/base/edition"
	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/base/rules"
	"github.com/lockstep-ml/lockstep/internal/resolve"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/prepare"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// resolveForOlderLeader puts the resolved job into a request if the leader's release does not know its version.
// That leader takes a resolved job as it is, so the hash is the same as on any other cluster.
func (c *Conn) resolveForOlderLeader(ctx context.Context, spec *job.Spec, request *pb.SubmitRequest) error {
	if defaults.Of(spec).Version != defaults.Newest || request.ValidateOnly {
		return nil
	}
	leader := connect.OlderLeader(ctx, c.Nodes)
	if leader == nil {
		return nil
	}

	if _, err := spec.Data.FilesBelow(ctx, request.DataRoot); err != nil || spec.Data.Name != "" || c.on.Send == "never" {
		display.Warn(c.on.Log, fmt.Sprintf("lockstep: warning: the leader %s runs lockstep %s and resolves the job from its own files, so the hash may be that of its version; "+
			"for version %s, upgrade all coordinators", leader.GetId(), leader.GetVersion(), defaults.Newest.Release()))
		return nil
	}

	submitted, err := c.on.Reader.Decode(request.FileName, request.JobYaml, request.Overrides)
	if err != nil {
		return usererr.Usage(err)
	}
	reading, end := display.Reading(ctx, c.on.Log)
	j, err := prepare.Resolve(reading, submitted, request.DataRoot)
	end()
	if err != nil {
		return usererr.Usage(err)
	}

	if j.Spec.FeedSteps > 0 && j.Spec.Scale != nil {
		return usererr.Usage(fmt.Errorf("the leader %s runs lockstep %s, which cannot plan a job that a loader feeds; "+
			"upgrade the cluster, or write the epochs ahead with draws=", leader.GetId(), leader.GetVersion()))
	}
	if j.Spec.Data.Rules() > int(rules.NewestOfTables) {
		return usererr.Usage(fmt.Errorf("the leader %s runs lockstep %s, which lacks the data.rules of this job, and would misread or refuse its chats; "+
			`upgrade the cluster, or write them as JSON Lines of "messages", with "weight": 0 on the answers to mask`, leader.GetId(), leader.GetVersion()))
	}
	if j.Spec.Edition > defaults.Release08.Table().Edition {
		return usererr.Usage(fmt.Errorf("the leader %s runs lockstep %s, which lacks settings of this job, such as preshuffle for data above 64 MiB; "+
			"upgrade the cluster, or for another hash use %s without those settings", leader.GetId(), leader.GetVersion(), remedy.Set("version", defaults.Release08.Release())))
	}

	printChoices(c.on.Log, spec, j)
	resolved := j.Spec
	if resolved.Has("edition") && resolved.Edition == edition.First { // the leader drops that field, and keeps the mark
		resolved = resolve.WithVersion(resolved, defaults.Release08)
	}
	request.JobYaml, request.Overrides = resolve.Text(resolved), nil
	return nil
}

// printChoices says what resolving has chosen for a job, which its coordinator then gets as named.
func printChoices(log io.Writer, given *job.Spec, j *prepare.Job) {
	for _, note := range defaults.Of(j.Spec).Notes {
		if !slices.Contains(defaults.Of(given).Notes, note) { // Read has shown those
			display.Warn(log, "warning: "+note)
		}
	}
	if note := j.PrecisionNote(); note != "" {
		fmt.Fprintln(log, note)
	}
}
