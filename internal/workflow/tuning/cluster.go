package tuning

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/connection/connect"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/search"
	"github.com/lockstep-ml/lockstep/internal/storage/hub"
	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
	"github.com/lockstep-ml/lockstep/internal/submission/runner"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/internal/userio/outfile"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
	"github.com/lockstep-ml/lockstep/pkg/client"
	"github.com/lockstep-ml/lockstep/pkg/job"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// runOnCluster submits the search to the coordinators, which run its trials. It then watches the search until it ends,
// unless Detach is set.
func (t *Tuning) runOnCluster(ctx context.Context) (r *Result, err error) {
	spec, request, err := t.prepare(ctx)
	if err != nil {
		return nil, err
	}
	// Validate the search locally, so that a mistake is reported before any data is uploaded.
	if _, err := t.job.Check(t.Plan); err != nil && spec.Auto == nil && len(spec.Pretrained) == 0 && spec.Scale == nil {
		return nil, usererr.Usage(err)
	}
	base, err := t.job.Trial(nil)
	if err == nil {
		err = t.checkModels(base)
	}
	if err != nil {
		return nil, usererr.Usage(err)
	}
	t.unresolve(request, base, spec)
	if _, err := os.Stat(t.StudyFile); err == nil {
		display.Warn(t.On.Log, fmt.Sprintf("lockstep: warning: the cluster starts a new search; to resume the local search in %s instead, pass an empty --coordinators=", t.StudyFile))
	}
	err = t.On.With(ctx, func(ctx context.Context, c *runner.Conn) error {
		if err := c.AdaptToLeader(ctx, request, false); err != nil {
			return err
		}
		answer, err := t.submit(ctx, c, spec, request)
		if err != nil {
			return err
		}
		id := answer.GetSearchId()
		// Get the objective from the cluster, because the split on which trials are ranked is known only once the job
		// has been resolved.
		if s, err := c.Search(ctx, id); err == nil {
			t.Objective, _ = search.FromProto(s)
		}
		t.warn(answer.GetWarnings())
		if t.Detach {
			r = &Result{Search: id}
			return nil
		}
		if !t.Attended {
			fmt.Fprintf(t.On.Log, "search %s runs on the cluster, and continues if this command ends\n", id)
		}
		r, err = t.follow(ctx, c, id, len(request.Overrides))
		return err
	})
	return r, err
}

// unresolve replaces the job in the request with the job file as the user wrote it, except that pretrained models stay
// pinned to their commits. The cluster then derives each trial's defaults from that trial's own settings, as a local
// search does.
func (t *Tuning) unresolve(request *pb.SubmitRequest, base, pinned *job.Spec) {
	written := t.File.Redacted(t.job.Text)
	got, err := t.File.Reader.Decode(t.File.Path, written.JobYaml, written.Overrides)
	commits, unique := commitsOf(pinned)
	if err != nil || !bytes.Equal(got.Text(), base.Text()) || !unique {
		// The text that the user wrote would decode to a different job, so the request keeps the job with its defaults
		// already filled in. The trials are then based on that job, and so must be the job file that is written for the
		// best trial.
		t.job.Text, t.job.Overrides, t.File.Overrides = request.JobYaml, request.Overrides, request.Overrides
		return
	}
	request.JobYaml, request.Overrides = written.JobYaml, written.Overrides

	models := maps.Collect(got.Models())
	if a := got.Auto; a != nil {
		models["model.auto.text_encoder"], models["model.auto.image_encoder"], models["model.auto.finetune"] = a.TextEncoder, a.ImageEncoder, a.Finetune
	}
	for _, field := range slices.Sorted(maps.Keys(models)) {
		ref, err := hub.ParseRef(models[field])
		if commit := commits[ref.Repo]; err == nil && commit != "" && commit != models[field] && got.Has(field) {
			request.Overrides = append(request.Overrides, job.Setting{Path: field, Value: commit}.Override())
		}
	}
}

// commitsOf maps each Hugging Face repository that a job uses to its reference with the pinned commit. The second
// result is false if the job uses two different commits of the same repository.
func commitsOf(pinned *job.Spec) (commits map[string]string, unique bool) {
	commits = map[string]string{}
	for _, model := range pinned.Models() {
		if ref, err := hub.ParseRef(model); err == nil {
			if cmp.Or(commits[ref.Repo], model) != model {
				return nil, false
			}
			commits[ref.Repo] = model
		}
	}
	return commits, true
}

// checkModels returns an error if the search varies the pretrained model. That does not work on a cluster, because only
// the base job's models are uploaded.
func (t *Tuning) checkModels(base *job.Spec) error {
	for _, f := range t.Plan.Fields {
		for _, choice := range f.Choices() {
			if spec, err := t.job.Trial([]string{choice}); err == nil && !sameModels(spec, base) {
				return usererr.Hint(fmt.Errorf("search.fields: %s: a hyperparameter search on a cluster cannot try different "+
					"pretrained models", f.Path),
					"run one search for each model with --set, or search on this machine")

			}
		}
	}
	return nil
}

// sameModels reports whether two jobs use the same pretrained models.
func sameModels(a, b *job.Spec) bool {
	return maps.Equal(maps.Collect(a.Models()), maps.Collect(b.Models())) && *cmp.Or(a.Auto, &job.Auto{}) == *cmp.Or(b.Auto, &job.Auto{})
}

// submit uploads the data if necessary, and starts the search on the cluster. It uploads again if the cluster reports
// that data is missing.
func (t *Tuning) submit(ctx context.Context, c *runner.Conn, spec *job.Spec, request *pb.SubmitRequest) (*pb.SubmitSearchResponse, error) {
	root := request.GetDataRoot()
	for sent := 0; ; sent++ {
		request.DataRoot = root
		if err := t.upload(ctx, c, spec, request); err != nil {
			return nil, err
		}
		answer, err := c.SubmitSearch(ctx, &pb.SubmitSearchRequest{Job: request, SearchYaml: []byte(pathscope.Redact(string(t.section))),
			Trials: int32(min(t.Trials, 1<<30)), Method: t.Method, Parallel: int32(min(t.Parallel, 1<<30))})
		var refusal *client.Error
		if !errors.As(err, &refusal) || !refusal.DataMissing || sent == runner.SendAgain {
			return answer, err
		}
	}
}

// upload makes sure that the cluster has the files that any trial may need, and sets the request's data root
// accordingly.
func (t *Tuning) upload(ctx context.Context, c *runner.Conn, spec *job.Spec, request *pb.SubmitRequest) error {
	others, root := t.otherFiles(), request.GetDataRoot()
	// If all trials read the same files, submit the job for validation only. That uploads the files if the cluster
	// lacks them.
	if len(others) == 0 {
		request.ValidateOnly = true
		_, err := c.Queue(ctx, spec, request)
		request.ValidateOnly, request.RequestId = false, ""
		return err
	}
	if t.On.Send == "never" {
		return nil
	}
	// Otherwise upload the files of all choices together, so that they share one data root.
	var paths []string
	for _, s := range append(others, spec) {
		files, err := prepare.LocalFiles(ctx, s, root)
		if err != nil {
			return usererr.Usage(err)
		}
		paths = append(paths, files.Paths()...)
	}
	models, err := prepare.ModelFiles(spec, root)
	if err != nil {
		return usererr.Usage(err)
	}
	paths = slices.Compact(slices.Sorted(slices.Values(paths)))
	if len(paths)+len(models) == 0 {
		// There is nothing to upload, because all files belong to a dataset that is stored on the cluster.
		return nil
	}
	shown := display.NewTransfer(t.On.Log, "")
	defer shown.End()
	request.DataRoot, err = c.SendFiles(ctx, root, paths, models, shown.Of(len(paths)+len(models)))
	return err
}

// AttachTo watches a search that is already running on the cluster until it ends, and writes the job file of the best
// trial.
func (t *Tuning) AttachTo(ctx context.Context, id string) (r *Result, err error) {
	err = t.On.With(ctx, func(ctx context.Context, c *runner.Conn) error {
		s, err := c.Search(ctx, id)
		if err == nil {
			err = t.adopt(ctx, s)
		}
		if err == nil {
			r, err = t.follow(ctx, c, s.GetId(), len(t.File.Overrides))
		}
		return err
	})
	return r, err
}

// adopt loads the job file and the search settings from an existing search on the cluster.
func (t *Tuning) adopt(ctx context.Context, s *pb.Search) (err error) {
	r := s.GetRequest()
	t.job = search.Job{File: r.GetJob().GetFileName(), Text: r.GetJob().GetJobYaml()}
	t.File.Overrides = r.GetJob().GetOverrides()
	if t.Out == "" {
		// Every cluster numbers its searches from 1, so the id does not identify the source of an existing file.
		t.Out, t.Origin = s.GetId()+".best.yaml", &outfile.Origin{}
	}
	t.section = r.GetSearchYaml()
	if len(t.section) == 0 {
		t.section = t.job.Text
	}
	if t.Plan, err = search.Parse(t.section, int(r.GetTrials()), r.GetMethod()); err != nil {
		return err
	}
	return t.checkOutputs(ctx)
}

// follow watches a search on the cluster, and reports each trial when it finishes. When the search succeeds, it writes
// the best job file and returns the result.
//
// known is how many of the search's overrides this process has already. The leader appends more if the job needs a
// validation set.
func (t *Tuning) follow(ctx context.Context, c *runner.Conn, id string, known int) (*Result, error) {
	var last *pb.Search
	var report search.Report
	shown := map[int]bool{}
	err := c.WatchSearch(ctx, id, func(s *pb.Search) error {
		if reason := s.GetReason(); reason != "" && reason != last.GetReason() && s.GetEndedAt() == nil {
			fmt.Fprintln(t.On.Log, display.OneLine(reason))
		}
		if all := s.GetRequest().GetJob().GetOverrides(); len(all) > known {
			t.useValidation(all[known:])
			known = len(all)
		}
		last = s
		t.Objective, report = search.FromProto(s)
		for _, trial := range report.All() {
			if trial.Done && !shown[trial.Number] {
				shown[trial.Number] = true
				t.report(trial)
			}
		}
		return nil
	})
	// The watch has ended early. Cancel the search if the caller asked for that, and otherwise explain how to reattach.
	if err != nil {
		if ctx.Err() != nil && t.Attended && cancelSearch(ctx, c, id) == nil {
			return nil, err
		}
		continues := fmt.Sprintf("the search continues: `lockstep tune --attach %s` follows it, `lockstep cancel %[1]s` ends it", id)
		if errors.Is(err, client.ErrUnreachable) {
			return nil, usererr.Hint(err, continues)
		}
		if ctx.Err() != nil {
			fmt.Fprintln(t.On.Log, continues)
		}
		return nil, err
	}
	trials := "`lockstep searches " + id + "` shows its trials"
	switch last.GetState() {
	case pb.JobState_JOB_STATE_SUCCEEDED:
		best := report.Best()
		t.adoptResolved(ctx, c, best)
		return t.conclude(ctx, &report, best, id)
	case pb.JobState_JOB_STATE_CANCELLED:
		return nil, usererr.Hint(fmt.Errorf("search %s was %s", id, cmp.Or(last.GetReason(), "cancelled")), trials)
	}
	return nil, usererr.Hint(fmt.Errorf("search %s failed: %s", id, last.GetReason()), trials)
}

// adoptResolved derives the job file of the best trial from that trial's resolved job, if another release has resolved
// it. With today's defaults, the user's file would train a different model. If the trial's job has been deleted, that
// file is all that is left.
func (t *Tuning) adoptResolved(ctx context.Context, c *runner.Conn, best *search.Trial) {
	winner, err := c.Job(ctx, best.Job)
	if err != nil || defaults.MarkOf(winner.GetSpecYaml()).Version == defaults.Newest {
		return
	}
	if resolved, err := t.File.Reader.DecodeResolved(best.Job, winner.GetSpecYaml()); err == nil {
		t.job, t.isContinued = *t.job.Since(resolved), true
	}
}

// cancelSearch cancels a search on the cluster. It works even though ctx is already cancelled.
func cancelSearch(ctx context.Context, c *runner.Conn, id string) error {
	ctx, done := context.WithTimeout(context.WithoutCancel(ctx), connect.AnswerTimeout)
	defer done()
	_, err := c.CancelSearch(ctx, id)
	return err
}
