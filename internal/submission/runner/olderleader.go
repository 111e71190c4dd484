package runner

import (
	"context"
	"fmt"

	"github.com/lockstep-ml/lockstep/internal/base/buildinfo"
	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/connection/connect"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/submission/jobfile"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
	"github.com/lockstep-ml/lockstep/pkg/job"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// AdaptToLeader rewrites a request if the cluster's leader runs the previous release, which has other defaults and
// rejects the field "resolved". If mayResolve is true and the data are on this machine, it resolves the job here.
// The leader runs a resolved job unchanged, so the model has the same hash as on any other cluster.
func (c *Conn) AdaptToLeader(ctx context.Context, request *pb.SubmitRequest, mayResolve bool) error {
	leader := connect.OlderLeader(ctx, c.Nodes)
	if leader == nil {
		return nil
	}
	if err := checkConsecutive(leader); err != nil {
		return usererr.Usage(err)
	}
	spec, err := c.on.Reader.Decode(request.FileName, request.JobYaml, request.Overrides)
	if err != nil {
		return usererr.Usage(err)
	}

	given, level := &jobfile.Job{Spec: spec, Root: request.DataRoot}, spec.FeatureLevel()
	isResolved := defaults.Of(spec).Resolved
	switch {
	// Even a resolved job may ask for a plan, for which the leader would use the planner of an older release.
	case mayResolve && (!isResolved || spec.NeedsPlan()) && c.hasData(ctx, given):
		reading, end := display.Reading(ctx, c.on.Log)
		j, err := given.Resolve(reading)
		end()
		if err != nil {
			return err
		}
		useResolved(request, given)
		level = j.FeatureLevel()
	case isResolved:
		request.JobYaml, request.Overrides = spec.Text(), nil
	default:
		c.askForOlderDefaults(request, spec, leader)
	}

	// The leader would only complain of an unknown field, which the user has never written.
	if level == buildinfo.FeatureLevel {
		return usererr.Usage(fmt.Errorf("this job needs features of lockstep %s, but the leading coordinator %s runs %s. "+
			"Upgrade the coordinators, and the workers that should train the job; `lockstep nodes` lists the release of each machine",
			buildinfo.Number, leader.GetId(), leader.GetVersion()))
	}
	c.printChoices(given.Resolved)
	return nil
}

// hasData reports whether a job reads files on this machine, rather than the cluster's own.
func (c *Conn) hasData(ctx context.Context, given *jobfile.Job) bool {
	_, err := given.Spec.Data.FilesBelow(ctx, given.Root)
	return err == nil && given.Spec.Data.Name == "" && c.on.Send != "never"
}

// askForOlderDefaults lets a leader of the previous release resolve a job with its newest defaults. Without the comment,
// it would give no defaults at all to a job that looks complete.
func (c *Conn) askForOlderDefaults(request *pb.SubmitRequest, spec *job.Spec, leader *pb.Coordinator) {
	if defaults.MarkOf(request.JobYaml).Version == 0 {
		display.Warn(c.on.Log, fmt.Sprintf("lockstep: warning: the leader %s runs lockstep %s, so the job gets the defaults of that "+
			"release, and may train a different model. To get today's defaults, upgrade all coordinators", leader.GetId(), leader.GetVersion()))
	}
	request.JobYaml = defaults.Mark{Version: defaults.Newest - 1}.AddTo(request.JobYaml)
	if spec.Has("version") {
		request.Overrides = append(request.Overrides, defaults.DropVersion)
	}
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

// printChoices prints what was chosen for a job that has been resolved for an older leader, which ignores the notes in
// the request. j may be nil.
func (c *Conn) printChoices(j *prepare.Job) {
	if j == nil {
		return
	}
	for _, note := range defaults.Of(j.Spec).Notes {
		display.Warn(c.on.Log, "warning: "+note)
	}
	for _, note := range []string{j.PrecisionNote(), j.ScaleNote()} {
		if note != "" {
			fmt.Fprintln(c.on.Log, note)
		}
	}
}
