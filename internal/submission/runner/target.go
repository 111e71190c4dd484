// Package runner uploads, submits, watches and cancels jobs. It runs them on a [Target], which is either a running
// cluster or a temporary cluster that it starts on this machine.
//
// Packages training, crossval, tuning and verify are built on it. Each of them implements one operation, returns its
// results as values and reports progress to callbacks. A command and the function of the same name in pkg/lockstep can
// therefore run the same code.
package runner

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"sync"

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/internal/connection/connect"
	"github.com/lockstep-ml/lockstep/internal/connection/launchenv"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/jobs/resolve"
	"github.com/lockstep-ml/lockstep/internal/node/localcluster"
	"github.com/lockstep-ml/lockstep/internal/search"
	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
	"github.com/lockstep-ml/lockstep/internal/submission/estimate"
	"github.com/lockstep-ml/lockstep/internal/submission/jobfile"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/internal/userio/pipe"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
	"github.com/lockstep-ml/lockstep/pkg/client"
	"github.com/lockstep-ml/lockstep/pkg/job"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Target is where jobs run: on a running cluster, or on a temporary one on this machine.
type Target struct {
	// Reader decodes job files. A temporary cluster also takes its custom layers and its data cache from it.
	Reader job.Reader
	Log    io.Writer // Log receives warnings, and the progress of reading and uploading.

	// Remote selects the running cluster that Session connects to, instead of a temporary one. Send controls when a
	// job's data is uploaded to that cluster.
	Remote  bool
	Session connect.Session
	Send    Upload
	Attach  Attach
	// Launch is not nil if the running cluster was started by an enclosing `lockstep run`. UseLaunch sets it.
	Launch *launchenv.Cluster

	// Local configures the temporary cluster. If ChooseWorkers is true, the Size method chooses its number of workers.
	Local         localcluster.Config
	ChooseWorkers bool
	// Started, if not nil, is called once the temporary cluster is running. The function that it returns is called
	// before the cluster stops.
	Started func(ctx context.Context) (stop func())

	// expansion records which concrete machine settings replaced "machines: all" in the job that Read loaded.
	expansion jobfile.Expansion
	answered  bool // answered is true once the running cluster has responded to this command.
}

// Read loads a job for this target, and returns it with the request that submits it. If the target is a running
// cluster, Read asks whether it would accept the job before the data is fetched, hashed or prepared.
func (t *Target) Read(ctx context.Context, f *jobfile.File) (*job.Spec, *pb.SubmitRequest, error) {
	if t.Remote {
		if err := t.Session.Await(ctx); err != nil {
			return nil, nil, err
		}
		f.Survey, f.EarlierScale = t.Session.Survey, t.earlierScale
		f.Permit = func(ctx context.Context, r *pb.SubmitRequest) error {
			t.identifyCall(r)
			err := t.Session.Ask(ctx, func(ctx context.Context, c *client.Client) error { return c.MaySubmit(ctx, r) })
			t.answered = t.answered || err == nil
			return t.Session.OfferToWait(err)
		}
	}
	// Show reading progress, because loading an automatic job reads its table.
	ctx, end := display.Reading(ctx, f.Warnings())
	spec, request, err := f.Read(ctx)
	t.expansion = f.Expansion
	if f.Fetched && t.Send == "auto" {
		// The remote files were downloaded to this machine only, so the cluster needs an upload.
		t.Send = "always"
	}
	end()
	if err == nil {
		// Print the notes on the defaults that were chosen while loading. The coordinator cannot, because it receives
		// the job with these defaults filled in.
		for _, note := range defaults.Of(spec).Notes {
			display.Warn(f.Warnings(), "warning: "+note)
		}
	}
	return spec, request, err
}

// ReadToTrain is like [Target.Read], for commands that train a job once instead of tuning it. It warns if the job file
// has a search section that is dropped before submission, because the coordinator then cannot warn about it.
func (t *Target) ReadToTrain(ctx context.Context, f *jobfile.File) (*job.Spec, *pb.SubmitRequest, error) {
	spec, request, err := t.Read(ctx, f)
	if err != nil {
		return nil, nil, err
	}
	if f.SearchDropped {
		fmt.Fprintln(t.Log, "lockstep:", search.Unsearched)
	}

	// Tell the cluster what the user asked for, so that it recognizes this command even when its defaults have changed.
	if t.Remote && t.Attach != AttachNever {
		t.expansion.Digest = f.CallDigest()
		request.WrittenYaml = []byte(pathscope.Redact(string(f.Written.Text())))
	}
	return spec, request, nil
}

// Size chooses the number of workers and threads of a temporary cluster for the job, and prints advice if a lower
// precision would help. If that needs all of the job's data, Size resolves the job.
func (t *Target) Size(ctx context.Context, f *jobfile.File, given *jobfile.Job) (err error) {
	if t.Remote && t.Launch == nil {
		return nil
	}
	ctx, end := display.Reading(ctx, t.Log)
	defer end()

	spec, root := given.Spec, given.Root
	var j *prepare.Job
	switch {
	case resolvesFirst(f, spec): // Resolve the job locally, where errors can refer to the lines of the user's job file.
		if j, err = given.Resolve(ctx); err != nil {
			return err
		}
		spec = j.Spec
	case given.Resolved != nil && filesWithin(ctx, spec, root, maxSizingBytes):
		j = given.Resolved
	default:
		// Ignore the error: the coordinator reports it when the job is submitted.
		j, _ = prepareSmall(ctx, spec, root, maxSizingBytes)
		given.Resolved = cmp.Or(given.Resolved, j)
	}
	if t.Launch == nil {
		if err := t.CountWorkers(spec, root, j); err != nil {
			return err
		}
	}

	// The initial weights may have been too large to read. The advice on precision needs only the data.
	if j == nil && spec.Start.Weights != "" {
		j, _ = resolveSmall(ctx, given, maxSizingBytes)
	}
	if j != nil {
		if advice := estimate.Precision(j, t.Local.Workers); advice != "" {
			pipe.Notify(t.Log, "%s", advice)
		}
		// Resolving the job has already warned if the prefix is slower on the workers that the job itself asks for. The
		// flag --workers can start more workers than that, so check again for their number.
		if slower := resolve.PrefixSlowdown(j, t.Local.Workers); slower != "" && t.Local.Workers > max(spec.Workers.Min, spec.Workers.Prefer) {
			display.Warn(t.Log, "warning: shared_prefix: "+slower)
		}
	}
	return nil
}

// resolvesFirst reports whether Size must read all of a job's data, regardless of its size.
func resolvesFirst(f *jobfile.File, spec *job.Spec) bool {
	return len(spec.Pretrained) > 0 || f.Completed || spec.Scale != nil
}

// PredictWorkers returns the number of workers that [Target.Size] would choose by default for a job that has already
// been prepared.
func PredictWorkers(ctx context.Context, f *jobfile.File, j *prepare.Job) int {
	if resolvesFirst(f, j.Spec) || filesWithin(ctx, j.Spec, j.Root, maxSizingBytes) {
		return FastestWorkers(j.Spec, j.Root, 0, j)
	}
	return FastestWorkers(j.Spec, j.Root, 0, nil)
}

// CountWorkers chooses the number of workers for a temporary cluster, unless the user has set it, and the number of
// threads per worker. The prepared job may be nil if its data has not been read yet.
func (t *Target) CountWorkers(spec *job.Spec, root string, j *prepare.Job) error {
	if t.ChooseWorkers {
		t.Local.Workers = FastestWorkers(spec, root, t.Local.Threads, j)
	}
	if t.Local.Workers < 1 {
		return usererr.Usage(fmt.Errorf("--workers %d: a job needs at least one worker", t.Local.Workers))
	}
	if err := checkWorkers(spec, t.Local.Workers); err != nil {
		return err
	}
	if t.Local.Workers < spec.Workers.Min {
		fmt.Fprintf(t.Log, "lockstep: workers.min is %d; training on %s, which gives the same model\n", spec.Workers.Min, display.Plural(t.Local.Workers, "worker"))
	}
	if active := min(spec.Lanes, spec.Workers.Max); t.Local.Workers > active && t.Local.Threads == 0 {
		// The job cannot use all workers, so divide the cores among only those that it can use.
		t.Local.Threads = max(machine.Threads()/active, 1)
	}
	return nil
}

// With calls the given function with a connection to the target's cluster. If the target is a temporary cluster, With
// starts it first and stops it afterwards.
func (t *Target) With(ctx context.Context, do func(context.Context, *Conn) error) error {
	if t.Remote {
		follow := t.Session.Follow
		if t.answered { // The cluster may have gone down while the job's data were being read.
			follow = t.Session.Reconnect
		}
		return follow(ctx, func(ctx context.Context, c *client.Client) error {
			var holders sync.WaitGroup
			defer holders.Wait()
			holding, release := context.WithCancel(ctx)
			defer release()

			hold := func(id string) {
				// Ignore the error. Hold only keeps other clients from taking over the job, and the result can still be
				// downloaded without it.
				holders.Go(func() { _ = c.Hold(holding, id) })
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
	Local *localcluster.Cluster // Local is the temporary cluster. It is nil if the target is a running cluster.
	on    *Target
	hold  func(id string) // hold implements HoldResult. It is nil for a temporary cluster.

	firstJob sync.Once
}

// HoldResult reserves the result of a successful job for this command, so that no other command attaches to the job
// until [Target.With] returns. [Conn.Await] calls it automatically.
func (c *Conn) HoldResult(id string) {
	if c.hold != nil {
		c.hold(id)
	}
}

// Queue submits a job. It first uploads the files that a running cluster needs.
func (c *Conn) Queue(ctx context.Context, spec *job.Spec, request *pb.SubmitRequest) (*pb.SubmitResponse, error) {
	return c.QueueJob(ctx, &jobfile.Job{Spec: spec, Root: request.GetDataRoot()}, request)
}

// QueueJob is like [Conn.Queue], for a job that the command may have resolved already.
func (c *Conn) QueueJob(ctx context.Context, given *jobfile.Job, request *pb.SubmitRequest) (*pb.SubmitResponse, error) {
	spec := given.Spec
	if given.Resolved != nil {
		useResolved(request, given)
	}
	if c.Local != nil {
		request, err := fitRequest(ctx, given, request, c.on.Local.Workers)
		if err != nil {
			return nil, err
		}
		request.OmitClusterNotes = true
		return submitJob(ctx, c.Client, request, c.on.Log)
	}

	if err := c.AdaptToLeader(ctx, request, !request.ValidateOnly); err != nil {
		return nil, err
	}
	if c.on.Launch != nil {
		var err error
		if request, err = c.fitToLaunch(ctx, given, request); err != nil {
			return nil, err
		}
	}
	c.on.identifyCall(request)
	request.Detach = true
	if c.on.Attach == AttachFresh {
		return c.submitFresh(ctx, spec, request)
	}
	answer, err := c.submitAnnounced(ctx, spec, request)
	c.reportAttached(answer)
	c.reportStepToPython(ctx, answer)
	if err == nil {
		// Warn about outdated settings for "machines: all" only for the first job of this connection. The later folds
		// of a cross-validation are meant to reuse the first fold's settings.
		c.firstJob.Do(func() { c.reportStalePlan(answer) })
	}
	if answer.GetFinished() {
		c.HoldResult(answer.JobId)
	}
	return answer, err
}

// useResolved puts a job that the command has resolved into its request, so that the coordinator does not resolve it
// again. The request also gets the notes on what was chosen, which the coordinator cannot tell from the job.
func useResolved(request *pb.SubmitRequest, given *jobfile.Job) {
	if search.HasSearch(request.JobYaml) {
		request.Notes = append(request.Notes, search.Unsearched)
	}
	printed := slices.Clone(request.Notes)
	for _, note := range defaults.Of(given.Spec).Notes { // Target.Read has printed these.
		printed = append(printed, "warning: "+note)
	}
	for _, note := range given.Resolved.Notes() {
		if !slices.Contains(printed, note) {
			request.Notes = append(request.Notes, note)
		}
	}

	if len(request.AppliedOverrides) == 0 {
		request.AppliedOverrides = request.Overrides
	}
	request.JobYaml, request.Overrides = given.Resolved.Spec.Text(), nil
}

// reportStalePlan warns if a new job with "machines: all" reuses the machine settings that were chosen for an earlier
// job, because they may no longer fit the cluster. That can happen when data that exists only on the cluster has
// changed.
func (c *Conn) reportStalePlan(answer *pb.SubmitResponse) {
	if earlier := c.on.expansion.Earlier; earlier != "" && !answer.GetAttached() {
		display.Warn(c.on.Log, fmt.Sprintf("lockstep: warning: the new job %s reuses the settings that `machines: all` chose for the "+
			"earlier job %s. If the cluster has changed since then, cancel and delete both jobs, and submit again",
			answer.GetJobId(), earlier))
	}
}
