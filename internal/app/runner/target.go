// Package runner runs jobs on a target: a running cluster, or a temporary one that it starts on this machine.
// Training, cross-validation, hyperparameter search and verification are built on it.
package runner

import (
	"context"
	"fmt"
	"io"
	"sync"

	"github.com/lockstep-ml/lockstep/internal/app/connect"
	"github.com/lockstep-ml/lockstep/internal/app/display"
	"github.com/lockstep-ml/lockstep/internal/app/estimate"
	"github.com/lockstep-ml/lockstep/internal/app/jobfile"
	"github.com/lockstep-ml/lockstep/internal/app/launch/launchenv"
	"github.com/lockstep-ml/lockstep/internal/app/localcluster"
	"github.com/lockstep-ml/lockstep/internal/app/pipe"
	"github.com/lockstep-ml/lockstep/internal/app/usererr"
	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/internal/tracking/tune"
	"github.com/lockstep-ml/lockstep/pkg/client"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/prepare"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Target is where jobs run: on a running cluster, or on a temporary one on this machine.
type Target struct {
	Reader job.Reader // with the kinds and the cache of a temporary cluster
	Log    io.Writer  // for warnings, and the progress of reading and uploading

	// Remote selects the running cluster that Session reaches. Send says when data are uploaded to it.
	Remote  bool
	Session connect.Session
	Send    Upload
	Attach  Attach
	// Launch is set by UseLaunch if that running cluster is the temporary one of `lockstep run`.
	Launch *launchenv.Cluster

	// Local describes the temporary cluster. With ChooseWorkers, Size sets its number of workers.
	Local         localcluster.Config
	ChooseWorkers bool
	// Started, if not nil, is called once the temporary cluster runs, and stop before it ends.
	Started func(ctx context.Context) (stop func())

	expansion jobfile.Expansion // of the job that Read has loaded
}

// Read loads a job for this target, and returns it with the request that submits it. A running
// cluster is asked whether it would take the job before the data are fetched, hashed or prepared.
func (t *Target) Read(ctx context.Context, f *jobfile.File) (*job.Spec, *pb.SubmitRequest, error) {
	if t.Remote {
		f.Survey, f.EarlierScale = t.Session.Survey, t.earlierScale
		f.Permit = func(ctx context.Context, r *pb.SubmitRequest) error {
			t.mark(r)
			return t.Session.Ask(ctx, func(ctx context.Context, c *client.Client) error { return c.MaySubmit(ctx, r) })
		}
	}
	ctx, end := display.Reading(ctx, f.Warnings()) // an automatic job reads its table
	spec, request, err := f.Read(ctx)
	t.expansion = f.Expansion
	if f.Fetched && t.Send == "auto" { // the copies are here, and nowhere else
		t.Send = "always"
	}
	end()
	if err == nil {
		for _, note := range defaults.Of(spec).Notes { // the coordinator gets the job after these stages
			display.Warn(f.Warnings(), "warning: "+note)
		}
	}
	return spec, request, err
}

// ReadToTrain is Read for a job that is trained once. It warns of a search that the coordinator will not see.
func (t *Target) ReadToTrain(ctx context.Context, f *jobfile.File) (*job.Spec, *pb.SubmitRequest, error) {
	spec, request, err := t.Read(ctx, f)
	if f.SearchDropped {
		fmt.Fprintln(t.Log, "lockstep:", tune.Unsearched)
	}
	return spec, request, err
}

// Size fits a temporary cluster to the job of f. It returns the job with its data if it had to read them, or nil.
func (t *Target) Size(ctx context.Context, f *jobfile.File, spec *job.Spec, root string) (resolved *prepare.Job, err error) {
	if t.Remote && t.Launch == nil {
		return nil, nil
	}
	ctx, end := display.Reading(ctx, t.Log)
	defer end()
	if resolvesFirst(f, spec) { // here, mistakes have their lines in the job file
		if resolved, err = prepare.Resolve(ctx, spec, root); err != nil {
			return nil, usererr.Usage(err)
		}
		spec = resolved.Spec
	}
	j := resolved
	if j == nil {
		j, _ = prepareSmall(ctx, spec, root, maxSizingBytes) // the coordinator reports errors
	}
	if t.Launch == nil {
		if err := t.CountWorkers(ctx, spec, root, j); err != nil {
			return resolved, err
		}
	}

	if j == nil && spec.Start.Weights != "" {
		j, _ = resolveSmall(ctx, spec, root, maxSizingBytes)
	}
	if j != nil {
		if advice := estimate.Precision(j, t.Local.Workers); advice != "" {
			pipe.Notify(t.Log, "%s", advice)
		}
	}
	return resolved, nil
}

// resolvesFirst reports whether Size reads the data of a job, however large they are.
func resolvesFirst(f *jobfile.File, spec *job.Spec) bool {
	return len(spec.Pretrained) > 0 || f.Completed || spec.Scale != nil
}

// PredictWorkers returns the number of workers that Size chooses by default for j, the job of f.
func PredictWorkers(ctx context.Context, f *jobfile.File, j *prepare.Job) int {
	if resolvesFirst(f, j.Spec) || filesWithin(ctx, j.Spec, j.Root, maxSizingBytes) {
		return FastestWorkers(ctx, j.Spec, j.Root, 0, j)
	}
	return FastestWorkers(ctx, j.Spec, j.Root, 0, nil)
}

// CountWorkers chooses the number of workers of a temporary cluster, unless the user has, and their
// threads. j is the job with its data, or nil if they were not read yet.
func (t *Target) CountWorkers(ctx context.Context, spec *job.Spec, root string, j *prepare.Job) error {
	if t.ChooseWorkers {
		t.Local.Workers = FastestWorkers(ctx, spec, root, t.Local.Threads, j)
	}
	if t.Local.Workers < 1 {
		return usererr.Usage(fmt.Errorf("--workers %d: a job needs at least one", t.Local.Workers))
	}
	if err := checkWorkers(spec, t.Local.Workers); err != nil {
		return err
	}
	if t.Local.Workers < spec.Workers.Min {
		fmt.Fprintf(t.Log, "lockstep: workers.min is %d; training on %s, which gives the same model\n", spec.Workers.Min, display.Plural(t.Local.Workers, "worker"))
	}
	if active := min(spec.Lanes, spec.Workers.Max); t.Local.Workers > active && t.Local.Threads == 0 { // idle workers need no cores
		t.Local.Threads = max(machine.Threads()/active, 1)
	}
	return nil
}

// With calls do with a connection to the cluster. A temporary cluster is started first, and stopped afterwards.
func (t *Target) With(ctx context.Context, do func(context.Context, *Conn) error) error {
	if t.Remote {
		return t.Session.Follow(ctx, func(ctx context.Context, c *client.Client) error {
			var holders sync.WaitGroup
			defer holders.Wait()
			holding, release := context.WithCancel(ctx)
			defer release()

			hold := func(id string) {
				holders.Go(func() { _ = c.Hold(holding, id) }) // the downloads need no lease
			}
			return do(ctx, &Conn{Client: c, on: t, hold: hold})
		})
	}
	config := t.Local
	config.Kinds, config.DataCache = t.Reader.Kinds, t.Reader.Decoding.Cache
	return withCluster(ctx, config, t.Log, func(ctx context.Context, c *client.Client, cluster *localcluster.Cluster) error {
		if t.Started != nil {
			defer t.Started(ctx)()
		}
		return do(ctx, &Conn{Client: c, on: t, Local: cluster})
	})
}

// Conn is a connection to the cluster of a Target.
type Conn struct {
	*client.Client
	Local *localcluster.Cluster // nil for a running cluster
	on    *Target
	hold  func(id string) // nil for a temporary cluster

	firstJob sync.Once
}

// HoldResult keeps other calls from attaching to a job that has succeeded, until With returns. Await calls it.
func (c *Conn) HoldResult(id string) {
	if c.hold != nil {
		c.hold(id)
	}
}

// Queue submits a job. It first uploads the files that a running cluster needs.
func (c *Conn) Queue(ctx context.Context, spec *job.Spec, request *pb.SubmitRequest) (*pb.SubmitResponse, error) {
	if c.Local != nil {
		request, err := fitRequest(ctx, spec, request, c.on.Local.Workers, c.on.Log)
		if err != nil {
			return nil, err
		}
		request.OmitClusterNotes = true
		return submitJob(ctx, c.Client, request, c.on.Log)
	}

	if err := c.resolveForOlderLeader(ctx, spec, request); err != nil {
		return nil, err
	}
	if c.on.Launch != nil {
		var err error
		if request, err = c.fitToLaunch(ctx, spec, request); err != nil {
			return nil, err
		}
	}
	c.on.mark(request)
	request.Detach = true
	if c.on.Attach == AttachFresh {
		return c.submitFresh(ctx, spec, request)
	}
	answer, err := c.submitAnnounced(ctx, spec, request)
	c.reportAttached(answer)
	if err == nil {
		c.firstJob.Do(func() { c.reportStalePlan(answer) }) // further folds must share its plan
	}
	if answer.GetFinished() {
		c.HoldResult(answer.JobId)
	}
	return answer, err
}

// reportStalePlan warns if a new job has got the plan of an earlier one, as when data that only the cluster has were changed.
func (c *Conn) reportStalePlan(answer *pb.SubmitResponse) {
	if earlier := c.on.expansion.Earlier; earlier != "" && !answer.GetAttached() {
		display.Warn(c.on.Log, fmt.Sprintf("lockstep: warning: %s is a new job, but planned for the machines of %s; "+
			"if the cluster has changed since, cancel and delete both, and repeat the call", answer.GetJobId(), earlier))
	}
}
