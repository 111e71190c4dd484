package resolve

import (
	"context"
	"fmt"
	"math"

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/base/edition"
	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/perf/cost"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// The records of a language model often begin with the same prompt, which a step can compute once instead of once per
// record (see nn.Spec.Prefix). That changes the rounding of the gradient, so the resolved job records the prefix.

// prefixField is the job field that holds the shared prefix.
const prefixField = "shared_prefix"

// commonPrefix holds the tokens with which a fraction of the training records begin.
type commonPrefix struct {
	Tokens   []int32
	Fraction float64
}

// leavesPrefixOpen reports whether resolving may give the job a shared prefix.
func leavesPrefixOpen(spec *job.Spec) bool {
	record := defaults.Of(spec)
	declines := spec.Value(prefixField) == false || spec.Value(prefixField+".enabled") == false || spec.Has("edition") && spec.Edition == edition.First
	// A job that has been planned for a cluster has a prefix already, unless the plan was faster without it.
	planned := spec.Scale != nil && !spec.NeedsPlan()
	return record.Version.Table().SharesPrefix && !record.EndsDefaults() && spec.Net.Prefix == nil && !declines && !planned
}

// sharedPrefix writes the prompt with which the training records begin into the job, if the network can share it and
// that makes the steps faster on one machine.
func (r *resolver) sharedPrefix(context.Context) (*job.Spec, error) {
	if len(r.prefix.Tokens) == 0 || !leavesPrefixOpen(r.spec) {
		return r.spec, nil
	}
	whole, err := r.fitted()
	if err != nil || whole.Plan.PrefixObstacle() != "" {
		return r.spec, err
	}

	var tokens []int
	for _, token := range r.prefix.Tokens {
		tokens = append(tokens, int(token))
	}
	d := r.draft()
	d.Replace(prefixField, object{"tokens": tokens, "fraction": math.Round(100*r.prefix.Fraction) / 100})
	shared, err := whole.variant(d)
	if err != nil {
		return nil, err
	}

	if minGain*stepSeconds(shared) > stepSeconds(whole) {
		return r.spec, nil
	}
	return shared.Spec, nil
}

// stepSeconds estimates the time of a job's step on one typical core. The result is the same on every machine.
func stepSeconds(j *Fitted) float64 {
	core := cost.Worker{Speed: coreSpeed, Int8MixedSpeedup: mixedSpeedup, MixedSpeedup: mixedSpeedup}
	return j.Cost().Step([]cost.Worker{core}, cost.Link{}).Seconds()
}

// withoutPrefix returns the job as it would be if it computed every record in full.
func (j *Fitted) withoutPrefix() (*Fitted, error) {
	d := &draft.Draft{Spec: j.Spec}
	d.Replace(prefixField, nil)
	return j.variant(d)
}

// searchPlan returns the best plan for job j on its cluster.
//
// Every machine repeats the work of a shared prefix, and the prefix adds traffic. With few records per machine, it
// therefore costs more than it saves. If the prefix is a default, searchPlan also plans the job without it, and keeps
// the prefix only if its plan is faster.
func searchPlan(j *Fitted) (choice, error) {
	shared := newPlanner(j, *j.Spec.Scale).search()
	if !chose(j.Spec, prefixField+".tokens") {
		return shared, nil
	}

	whole, err := j.withoutPrefix()
	if err != nil {
		return choice{}, err
	}
	c := newPlanner(whole, *j.Spec.Scale).search()
	if !shared.local && shared.seconds < c.seconds {
		return shared, nil
	}
	// The one-machine job, to which the speed-up refers, does share the prefix.
	c.speedup = shared.speedup * shared.seconds / c.seconds
	return c, nil
}

// PrefixNote returns a note that tells the user what the job's shared prefix saves, or "" if it has none.
func (j *Fitted) PrefixNote() string {
	spec := j.Spec
	if spec.Net.Prefix == nil || j.Cost().Prefix == (cost.Prefix{}) {
		return ""
	}
	whole, err := j.withoutPrefix()
	if err != nil {
		return ""
	}

	var mean float64
	for _, length := range j.MeanLengths { // A job with a prefix has one input.
		mean = length
	}
	records := "all records"
	if spec.PrefixFraction < 1 {
		records = fmt.Sprintf("%.0f %% of the records", 100*spec.PrefixFraction)
	}
	return fmt.Sprintf("shared_prefix: %s begin with the same %d tokens, of %.0f on average. A step computes them once, "+
		"which makes it an estimated %.2f times as fast on one worker; %s turns that off",
		records, len(spec.Net.Prefix), mean, stepSeconds(whole)/stepSeconds(j), remedy.Set(prefixField, false))
}
