package resolve

import (
	"context"
	"fmt"
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/base/edition"
	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/perf/cost"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// The records of a language model often begin with the same prompt, which a step can compute once instead of once per
// record (see nn.Spec.Prefix). That changes the rounding of the gradient, so it is decided only once for a job.
//
// A resolved job that shares a prefix lists its tokens. Any other resolved job lacks the field altogether.

// prefixField is the job field that holds the shared prefix.
const prefixField = "shared_prefix"

const (
	// usualPassBytes is the memory for the activations of the records that a worker computes at once, unless it is short
	// of memory (see prepare.Job.Rows). The job's own limit, workers.records, must not affect its hash.
	usualPassBytes = 1536 << 20
	// noticeableMemory is the fraction by which a default prefix may raise the least memory that a job needs.
	noticeableMemory = 0.1
)

// asksForPrefix reports whether the job has the field shared_prefix, and does not switch it off.
func asksForPrefix(spec *job.Spec) bool {
	return spec.Has(prefixField) && spec.Value(prefixField) != false && spec.Value(prefixField+".enabled") != false
}

// leavesPrefixOpen reports whether the job may get a shared prefix by default.
func leavesPrefixOpen(spec *job.Spec) bool {
	planned := spec.Scale != nil && !spec.NeedsPlan() // A prefix could make the plan slower.
	return !defaults.Of(spec).Resolved && !spec.Has(prefixField) && !planned
}

// sharedPrefix writes the prompt with which the training records begin into the job, if the network can share it. Unless
// the job asks for that, it must also save time on one machine, and must not need noticeably more memory.
func (r *resolver) sharedPrefix(context.Context) (*job.Spec, error) {
	r.unshared = ""
	asked := asksForPrefix(r.spec)
	if r.spec.Net.Prefix != nil || !asked && !leavesPrefixOpen(r.spec) {
		return r.spec, nil
	}
	if firstEdition := r.spec.Has("edition") && r.spec.Edition == edition.First; firstEdition || len(r.prefix.Tokens) == 0 {
		if asked {
			r.unshared = "has no effect, because it needs edition 13 and the job states edition 9; remove either shared_prefix or edition"
		}
		if asked && !firstEdition {
			r.unshared = "has no effect, because the training records are not chats or prompts that begin with the same tokens; remove it"
		}
		return r.spec, nil
	}

	whole, err := r.fitted()
	if err != nil {
		return nil, err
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

	obstacle := shared.prefixObstacle()
	avoidable := obstacle == "" || slices.ContainsFunc(r.spec.Pretrained, func(p job.Pretrained) bool { return r.spec.Has(p.Path + ".lora_dropout") })
	if obstacle == "" {
		if !asked && prefixSpeedup(whole, shared, 1) < minGain {
			return r.spec, nil
		}
		if asked || !needsMoreMemory(whole, shared) {
			return shared.Spec, nil
		}
		obstacle = "every record is computed in full, because sharing its first tokens needs more memory; " + remedy.Set(prefixField, true) + " shares them nonetheless"
	}

	// A user who has not asked for a prefix is told only if the job misses a large gain that a setting would give it.
	saved := float64(float64(len(tokens)) * (r.prefix.Fraction - 1/float64(r.spec.GlobalBatch)))
	if asked || avoidable && 2*saved > whole.meanTokens() {
		r.unshared = whole.commonTokens(shared.Spec) + ", but " + obstacle
		if i := slices.IndexFunc(r.spec.Pretrained, func(p job.Pretrained) bool { return p.LoRADropout > 0 }); i >= 0 {
			r.unshared += fmt.Sprintf("; to share the tokens, remove lora_dropout, which is %g", r.spec.Pretrained[i].LoRADropout)
		}
	}
	return r.spec, nil
}

// commonTokens returns a phrase that says how many of the job's records begin with the prefix of the job shared.
func (j *Fitted) commonTokens(shared *job.Spec) string {
	records := "all records"
	if fraction := cost.PrefixFraction(shared); fraction < 1 {
		records = fmt.Sprintf("%.0f %% of the records", 100*fraction)
	}
	return fmt.Sprintf("%s begin with the same %d tokens (the mean length of all records is %.0f)", records, len(shared.Net.Prefix), j.meanTokens())
}

// withRefusedPrefix returns the settings of a resolved job, corrected for the case that the user has asked for a shared
// prefix and the job has not got one.
func (r *resolver) withRefusedPrefix(settings []defaults.Setting) []defaults.Setting {
	i := slices.IndexFunc(settings, func(s defaults.Setting) bool { return s.Path == prefixField && s.Value == "true" })
	if i < 0 || r.unshared == "" {
		return settings
	}
	refused := defaults.Setting{Path: prefixField, Value: "false", Origin: defaults.Default, Reason: "instead of true; " + r.unshared}
	return slices.Replace(slices.Clone(settings), i, i+1, refused)
}

// prefixObstacle returns the network's warning that it cannot share the job's prefix, or "" if it has none.
func (j *Fitted) prefixObstacle() string {
	for _, w := range j.Plan.Warnings() {
		if w.Path == prefixField {
			return w.Msg
		}
	}
	return ""
}

// meanTokens returns the mean length of the records of a language model, which has only one input.
func (j *Fitted) meanTokens() float64 { return j.MeanLengths[j.Plan.Input().Features[0].Name] }

// needsMoreMemory reports whether the keys and values of a prefix outweigh the activations that it saves, and are a
// noticeable part of the job's memory. The arguments are the same job without and with the prefix.
func needsMoreMemory(whole, shared *Fitted) bool {
	// A worker holds the keys and values, their gradient, and a copy of that gradient while it verifies a step.
	added := float64(3 * shared.Cost().Prefix.Bytes)

	// Of the records that are computed at once, all but one save the activations of the prefix.
	least := whole.Plan.Memory(1, 1)
	perRecord := whole.Plan.Memory(2, 1) - least
	records := min(max(math.Floor(usualPassBytes/perRecord), 1), float64(whole.Spec.GlobalBatch))
	positions := float64(whole.Plan.Input().Features[0].Shape[0])
	saved := (records - 1) * perRecord * shared.Plan.Cost(nil).SharedTokens(shared.Spec) / positions

	return added > max(saved, noticeableMemory*least)
}

// prefixSpeedup estimates how many times as fast a prefix makes a step, on the given number of workers. These have one
// typical core each and share memory, so the result is the same on every machine.
func prefixSpeedup(whole, shared *Fitted, workers int) float64 {
	core := cost.Worker{Speed: coreSpeed, Int8MixedSpeedup: mixedSpeedup, MixedSpeedup: mixedSpeedup}
	// The cost of both jobs includes work that neither of them does, which would hide a part of the gain.
	masked := float64(shared.Plan.Cost(shared.MeanLengths).Masked * cost.PrefixFraction(shared.Spec) * float64(shared.Spec.GlobalBatch))
	seconds := func(j *Fitted) float64 {
		c := j.Cost()
		done := max(1-masked/(c.Forward+c.Backward), 0)
		c.Forward, c.Backward = float64(done*c.Forward), float64(done*c.Backward)
		return c.Step(slices.Repeat([]cost.Worker{core}, workers), cost.Link{}).Seconds()
	}
	return seconds(whole) / seconds(shared)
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
// therefore costs more than it saves. searchPlan also plans the job without it, and keeps the prefix only if its plan is
// faster.
func (r *resolver) searchPlan(j *Fitted) (choice, error) {
	shared := newPlanner(j, *j.Spec.Scale).search()
	if j.Spec.Net.Prefix == nil {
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

	if asksForPrefix(r.given) {
		r.unshared = "is turned off, because on the machines that scale describes, the job is faster without it"
	}
	// The one-machine job, to which the speed-up refers, does share the prefix.
	speedup := shared.speedup * shared.seconds / c.seconds
	c.speedup, c.droppedPrefixGain = speedup, c.speedup/speedup
	return c, nil
}

// describePrefix returns a note on what the shared prefix of the resolved job j saves, and the warnings about it.
func (r *resolver) describePrefix(j *Fitted) (note string, warnings []dataset.Warning) {
	warn := func(format string, args ...any) {
		warnings = append(warnings, dataset.Warning{Field: prefixField, Message: fmt.Sprintf(format, args...)})
	}
	spec, fraction := j.Spec, cost.PrefixFraction(j.Spec)
	if r.unshared != "" {
		warn("%s", r.unshared)
	}
	switch given := r.given; {
	case given.Net.Prefix == nil && given.Has(prefixField+".tokens"):
		warn("shared_prefix.tokens has no effect, because shared_prefix.enabled is false; remove one of them")
	case given.Net.Prefix == nil && given.Has(prefixField+".fraction") && cost.PrefixFraction(given) != fraction:
		warn("shared_prefix.fraction is ignored unless shared_prefix.tokens is set too; remove it. " +
			"lockstep measures the fraction in the training records")
	}
	vocabulary := 0 // It stays 0 for a network that reads no tokens.
	if inputs := j.Plan.Input().Features; len(inputs) > 0 {
		vocabulary = inputs[0].Tokens
	}
	for _, token := range spec.Net.Prefix {
		if vocabulary > 0 && int(token) >= vocabulary {
			warn("token %d is outside the model's vocabulary of %d tokens; %s finds the right tokens", token, vocabulary, remedy.Set(prefixField, true))
			break
		}
	}
	if spec.Net.Prefix == nil || j.prefixObstacle() != "" {
		return "", warnings
	}

	// The job may state only the beginning of the prefix that was found, which at least as many records have.
	stated, found := spec.Net.Prefix, r.prefix.Tokens
	begins := len(stated) <= len(found) && slices.Equal(stated, found[:len(stated)])
	if !begins || len(stated) == len(found) && math.Abs(fraction-r.prefix.Fraction) > 0.1 {
		warn("training may be slower than estimated, because the training records do not begin with the tokens in "+
			"shared_prefix.tokens. Use %s to detect the prefix again; this changes the trained model's hash", remedy.Set(prefixField, true))
		return "", warnings
	}

	whole, err := j.withoutPrefix()
	if err != nil {
		return "", warnings // The job itself is valid, and only the comparison is missing.
	}
	if slower := j.prefixSlowdown(max(spec.Workers.Min, spec.Workers.Prefer)); slower != "" {
		warn("%s", slower)
	}

	return fmt.Sprintf("shared_prefix: %s. A step computes these tokens once, "+
		"which makes it an estimated %.2f times as fast on one worker; %s turns that off",
		j.commonTokens(spec), prefixSpeedup(whole, j, 1), remedy.Set(prefixField, false)), warnings
}

// PrefixSlowdown returns a warning if the job's shared prefix is estimated to slow it down on the given number of workers,
// and otherwise "". The hash must not depend on the workers, so the job keeps its prefix even then.
func PrefixSlowdown(j Resolved, workers int) string { return j.resolvedJob().prefixSlowdown(workers) }

func (j *Fitted) prefixSlowdown(workers int) string {
	workers = min(workers, j.Spec.Lanes, j.Spec.Workers.Max)
	if workers < 2 || j.Spec.Net.Prefix == nil || j.prefixObstacle() != "" {
		return ""
	}
	if whole, err := j.withoutPrefix(); err != nil || prefixSpeedup(whole, j, workers) >= 1 {
		return ""
	}
	return fmt.Sprintf("each worker computes the shared prefix again, so on %d workers a step is estimated to be slower with it than without; "+
		"use fewer workers, a larger global_batch, or %s, which changes the hash", workers, remedy.Set(prefixField, false))
}
