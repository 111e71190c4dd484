package estimate

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/models/pretrained"
	"github.com/lockstep-ml/lockstep/internal/perf/bitrate"
	"github.com/lockstep-ml/lockstep/internal/perf/cost"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// tolerable is the largest slowdown factor that is not reported as a bottleneck.
const tolerable = 1.3

// limit finds the job setting that wastes the most time on a cluster of the given size. It returns the setting's name,
// and advice on how to change it. Both are empty if the job uses the cluster efficiently. The list of workers describes
// the machines that the job is allowed to use.
func limit(spec *job.Spec, c cost.Job, machines int, workers []cost.Worker, link cost.Link) (setting, advice string) {
	setting, advice = unplannedLimit(spec, c, machines, workers, link)
	if s := spec.Scale; s != nil && slices.Contains([]string{"lanes", "global_batch", "gradients", "local_steps"}, setting) {
		advice = fmt.Sprintf("the plan was made for --machines %d --network %s; change these to plan for another cluster. "+
			"A plan changes your own settings only with --adjust", s.Machines, bitrate.Rate(s.BitsPerSecond))
	}
	return setting, advice
}

// prefixAdvice explains why a job with a shared prefix stays on one worker.
const prefixAdvice = "every worker would repeat the shared prompt, so more workers save little; " +
	"--machines plans the job both with and without sharing, and keeps the faster plan"

// prefixDominates reports whether each of several workers would spend longer on the shared prefix than on its records.
func prefixDominates(c cost.Job, workers int) bool {
	prefix := c.Prefix.Forward + c.Prefix.Backward
	return workers > 1 && prefix > (c.Forward+c.Backward-prefix)/float64(workers)
}

// unplannedLimit is like limit, but always advises changing the setting directly. It ignores whether the job's scale
// section has chosen that setting automatically.
func unplannedLimit(spec *job.Spec, c cost.Job, machines int, workers []cost.Worker, link cost.Link) (setting, advice string) {
	// Compute two factors by which a step is slower than the ideal. The first is due to idle machines, because the work
	// is not spread evenly over all of them. The second is due to the overhead of the all-reduce and the optimizer
	// update.
	s := c.Step(workers, link)
	busiest := (c.Lanes + len(workers) - 1) / len(workers)
	even := c
	even.LongestLane = 1
	uneven := s.Compute / even.Step(workers, link).Compute
	idle, overhead := uneven*float64(machines*busiest)/float64(c.Lanes), s.Seconds()/s.Compute
	switch {
	case max(idle, overhead) <= tolerable:
		return "", ""
	case overhead > tolerable && (overhead > idle || overhead > 2):
		// Communication and the update dominate the step, so more workers would only wait longer.
		return overheadLimit(spec, c, workers, link)
	case len(workers) < min(machines, c.Lanes):
		return "workers.max", fmt.Sprintf("the job allows only %d workers; raise workers.max", spec.Workers.Max)
	case spec.GlobalBatch < machines || spec.GlobalBatch == c.Lanes && uneven > tolerable:
		return "global_batch", fmt.Sprintf("a step has only %d records; raise global_batch and lanes", spec.GlobalBatch)
	case c.Lanes >= machines && uneven > tolerable:
		return "lanes", "a step waits for its longest lane; with more lanes, workers even out the lengths of records"
	}
	return "lanes", fmt.Sprintf("the job has %d lanes, and a lane cannot be split between workers; raise lanes to a multiple of the number of machines", c.Lanes)
}

// overheadLimit returns the setting to change, with advice, for a job that spends most of its time in the all-reduce or
// the optimizer update.
func overheadLimit(spec *job.Spec, c cost.Job, workers []cost.Worker, link cost.Link) (setting, advice string) {
	s := c.Step(workers, link)
	bits, narrow := cmp.Or(spec.Net.GradientBits, 32), 8
	elements := 8 * c.Bytes / cost.Bits(bits, c.Lanes)
	// sending returns the cost of a step if each gradient element were quantized to the given number of bits. With 0
	// bits nothing is sent, so that only the network latency remains.
	sending := func(bits float64) cost.Step {
		fewer := c
		fewer.Bytes, fewer.Packed = elements*bits/8, 0
		if bits > 0 {
			fewer.Packed = elements
		}
		return fewer.Step(workers, link)
	}
	quantized, size := sending(cost.Bits(narrow, c.Lanes)), "every all-reduce has "+megabytes(c.Bytes)
	canQuantize := spec.Exact && narrow < bits && quantized.Seconds()*tolerable <= s.Seconds()
	switch {
	case canQuantize && quantized.Seconds() <= 2*s.Compute:
		return "gradients", fmt.Sprintf("%s; %s sends less", size, remedy.Set("gradients", fmt.Sprint("int", narrow)))
	case sending(0).Wait > max(s.Wait/2, s.Update):
		return "global_batch", "steps are short compared with the latency of the links; raise global_batch"
	case spec.Data.Format == "language" && slices.ContainsFunc(spec.Pretrained, func(p job.Pretrained) bool { return p.Mode == pretrained.Full }):
		return "mode", size + ", and every worker updates all parameters; " + remedy.Set("model.mode", "lora") + " trains far fewer"
	case s.Update >= s.Wait:
		return "global_batch", "every worker repeats the update of all parameters; raise global_batch"
	case draft.BatchDefinesLoss(spec): // A job whose loss depends on the whole batch cannot use local steps.
		return "global_batch", size + "; a larger global_batch needs fewer of them"
	case len(spec.Pretrained) > 0 && c.LocalSteps == 0:
		// Do not suggest local steps for fine-tuning: their effect on quality has only been measured when training from
		// scratch.
		return "global_batch", size + "; a larger global_batch needs fewer of them, and --machines chooses one (add --adjust if you have set it yourself)"
	case c.LocalSteps > 0:
		return "local_steps", size + "; raise local_steps"
	}
	return "local_steps", size + "; with local_steps or a larger global_batch, the job needs fewer of them"
}

func megabytes(bytes float64) string {
	if bytes < 10e6 {
		return fmt.Sprintf("%.2g MB", bytes/1e6)
	}
	return fmt.Sprintf("%.0f MB", bytes/1e6)
}
