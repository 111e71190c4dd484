package cli

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"regexp"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/search"
	"github.com/lockstep-ml/lockstep/internal/storage/hub"
	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
	"github.com/lockstep-ml/lockstep/internal/tracking/tune"
	"github.com/lockstep-ml/lockstep/pkg/client"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/prepare"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// runOnCluster hands the search to the coordinators, and follows it unless the user detaches.
func (t *tuning) runOnCluster(ctx context.Context, stdout, stderr io.Writer) error {
	t.file.permit = func(ctx context.Context, r *pb.SubmitRequest) error {
		return t.session.ask(ctx, func(ctx context.Context, c *client.Client) error { return c.MaySubmit(ctx, r) })
	}
	spec, request, err := t.prepare(ctx)
	if err != nil {
		return err
	}
	if _, err := t.job.Check(t.plan); err != nil && spec.Auto == nil && len(spec.Pretrained) == 0 { // before any data is uploaded
		return usageError{err}
	}
	base, err := t.job.Trial(nil)
	if err == nil {
		err = t.checkModels(base)
	}
	if err != nil {
		return usageError{err}
	}
	t.unresolve(request, base, spec)
	if _, err := os.Stat(t.studyFile); err == nil {
		fmt.Fprintf(stderr, "lockstep: warning: the cluster starts a new search; --coordinators= resumes the local one in %s\n", t.studyFile)
	}
	if t.file.fetched && t.send == "auto" { // the copies are here, and nowhere else
		t.send = "always"
	}
	return t.session.follow(ctx, func(ctx context.Context, c *client.Client) error {
		answer, err := t.submit(ctx, c, spec, request, stderr)
		if err != nil {
			return err
		}
		id := answer.GetSearchId()
		if s, err := c.Search(ctx, id); err == nil { // only the resolved job says which split counts
			t.objective, _ = tune.FromProto(s)
		}
		t.warn(stderr, answer.GetWarnings())
		switch {
		case t.detach && t.asJSON:
			return jsonLine(stdout, map[string]string{"search": id})
		case t.detach:
			_, err := fmt.Fprintln(stdout, id)
			return err
		}
		fmt.Fprintf(stderr, "search %s runs on the cluster, and continues if this command ends\n", id)
		return t.follow(ctx, c, id, stdout, stderr)
	})
}

// unresolve puts the job file into request as the user wrote it, with only the commits of its models
// pinned. The defaults of each trial then follow from its own settings, as in a local search.
func (t *tuning) unresolve(request *pb.SubmitRequest, base, pinned *job.Spec) {
	written := t.file.redacted(t.job.Text)
	got, err := t.file.reader.Decode(t.file.path, written.JobYaml, written.Overrides)
	commits, unique := commitsOf(pinned)
	if err != nil || !bytes.Equal(got.Canonical(), base.Canonical()) || !unique {
		// It would be another job. The trials vary the resolved one, and so must the job file of the winner.
		t.job.Text, t.job.Overrides, t.file.overrides = request.JobYaml, request.Overrides, request.Overrides
		return
	}
	pin := func(text string) string { // in the text, because a job file can name a model in several forms
		return hubRef.ReplaceAllStringFunc(text, func(model string) string {
			ref, _ := hub.ParseRef(model) // an invalid one has no commit
			return cmp.Or(commits[ref.Repo], model)
		})
	}
	request.JobYaml, request.Overrides = []byte(pin(string(written.JobYaml))), nil
	for _, setting := range written.Overrides {
		request.Overrides = append(request.Overrides, pin(setting))
	}
}

// hubRef matches the name of a model on the hub in YAML.
var hubRef = regexp.MustCompile(`hf://[^\s,"'\]}]+`)

// commitsOf maps each repository on the hub that a job uses to its pinned name. unique is false if
// the job uses two commits of one.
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

// checkModels refuses a search that chooses among pretrained models, because only those of the job
// itself are uploaded.
func (t *tuning) checkModels(base *job.Spec) error {
	for _, f := range t.plan.Fields {
		for _, choice := range f.Choices() {
			if spec, err := t.job.Trial([]string{choice}); err == nil && !sameModels(spec, base) {
				return hint{fmt.Errorf("search.fields: %s chooses among pretrained models, which a search on a cluster cannot", f.Path),
					"run one search for each model with --set, or search on this machine"}
			}
		}
	}
	return nil
}

// sameModels reports whether two jobs name the same pretrained models.
func sameModels(a, b *job.Spec) bool {
	return maps.Equal(maps.Collect(a.Models()), maps.Collect(b.Models())) && *cmp.Or(a.Auto, &job.Auto{}) == *cmp.Or(b.Auto, &job.Auto{})
}

// submit uploads the data if need be, and starts the search.
func (t *tuning) submit(ctx context.Context, c *client.Client, spec *job.Spec, request *pb.SubmitRequest, warn io.Writer) (*pb.SubmitSearchResponse, error) {
	root := request.GetDataRoot()
	for sent := 0; ; sent++ {
		request.DataRoot = root
		if err := t.upload(ctx, c, spec, request, warn); err != nil {
			return nil, err
		}
		answer, err := c.SubmitSearch(ctx, &pb.SubmitSearchRequest{Job: request, SearchYaml: []byte(pathscope.Redact(string(t.section))),
			Trials: int32(min(t.trials, 1<<30)), Method: t.method, Parallel: int32(min(t.parallel, 1<<30))})
		var refusal *client.Error
		if !errors.As(err, &refusal) || !refusal.DataMissing || sent == sendAgain {
			return answer, err
		}
	}
}

// upload makes sure that the cluster has the files of all trials, and sets their data root in request.
func (t *tuning) upload(ctx context.Context, c *client.Client, spec *job.Spec, request *pb.SubmitRequest, warn io.Writer) error {
	others, root := t.otherFiles(), request.GetDataRoot()
	if len(others) == 0 {
		request.ValidateOnly = true
		_, err := t.send.submit(ctx, c, spec, request, warn)
		request.ValidateOnly, request.RequestId = false, ""
		return err
	}
	if t.send == "never" {
		return nil
	}
	var paths []string
	for _, s := range append(others, spec) {
		files, err := localFiles(ctx, s, root)
		if err != nil {
			return usageError{err}
		}
		paths = append(paths, files...)
	}
	models, err := prepare.ModelFiles(spec, root)
	if err != nil {
		return usageError{err}
	}
	if paths = slices.Compact(slices.Sorted(slices.Values(paths))); len(paths)+len(models) == 0 { // all are in a named dataset
		return nil
	}
	shown := newTransfer(warn, "")
	defer shown.end()
	request.DataRoot, err = c.SendFiles(ctx, root, paths, models, shown.of(len(paths)+len(models)))
	return err
}

// attachTo follows a search that was started before, with the job file that the cluster has.
func (t *tuning) attachTo(ctx context.Context, c *client.Client, stdout, stderr io.Writer) error {
	s, err := c.Search(ctx, t.attach)
	if err != nil {
		return err
	}
	r := s.GetRequest()
	t.job = search.Job{File: r.GetJob().GetFileName(), Text: r.GetJob().GetJobYaml()}
	t.file.overrides, t.out = r.GetJob().GetOverrides(), cmp.Or(t.out, s.GetId()+".best.yaml")
	if t.section = r.GetSearchYaml(); len(t.section) == 0 {
		t.section = t.job.Text
	}
	if t.plan, err = tune.Parse(t.section, int(r.GetTrials()), r.GetMethod()); err != nil {
		return err
	}
	if err := checkOut(t.out); err != nil {
		return err
	}
	return t.follow(ctx, c, s.GetId(), stdout, stderr)
}

// follow prints each trial that is done until the search has ended, and then concludes it.
func (t *tuning) follow(ctx context.Context, c *client.Client, id string, stdout, stderr io.Writer) error {
	var last *pb.Search
	var report tune.Report
	shown := map[int]bool{}
	err := c.WatchSearch(ctx, id, func(s *pb.Search) error {
		if reason := s.GetReason(); reason != "" && reason != last.GetReason() && s.GetEndedAt() == nil {
			fmt.Fprintln(stderr, reason)
		}
		last = s
		t.objective, report = tune.FromProto(s)
		for _, trial := range report.All() {
			if trial.Done && !shown[trial.Number] {
				shown[trial.Number] = true
				fmt.Fprintln(t.progress(stdout, stderr), t.line(trial))
			}
		}
		return nil
	})
	if err != nil {
		if ctx.Err() != nil || errors.Is(err, client.ErrUnreachable) {
			fmt.Fprintf(stderr, "the search continues: `lockstep tune --attach %s` follows it, `lockstep cancel %[1]s` ends it\n", id)
		}
		return err
	}
	trials := "`lockstep searches " + id + "` shows its trials"
	switch last.GetState() {
	case pb.JobState_JOB_STATE_SUCCEEDED:
		return t.conclude(&report, report.Best(), id, stdout)
	case pb.JobState_JOB_STATE_CANCELLED:
		return hint{fmt.Errorf("search %s was cancelled", id), trials}
	}
	return hint{fmt.Errorf("search %s failed: %s", id, last.GetReason()), trials}
}
