package resolve

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	numberfmt "github.com/lockstep-ml/lockstep/internal/base/number"
	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/models/pretrained"
	"github.com/lockstep-ml/lockstep/internal/perf/bitrate"
	"github.com/lockstep-ml/lockstep/internal/perf/placement"
	"github.com/lockstep-ml/lockstep/internal/perf/survey"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// This file compares a job with the cluster that will run it. A cluster may change a job only through "machines: all".
// That value is replaced before the first stage of resolving, by an override that the user can repeat elsewhere. All
// other code in this file only produces notes for the user.

// RefuseAllMachines returns an error if the job still has "scale.machines: all". Only a running cluster can replace
// that value with a number.
func RefuseAllMachines(spec *job.Spec) error {
	if !spec.AllMachines() {
		return nil
	}
	return spec.Explain(nn.Error{Path: "scale.machines", Msg: "\"all\" cannot be used here; give a number of machines instead. " +
		"\"all\" works only when you submit or validate a single job on a running cluster"})
}

// ExpandMachines returns an override that replaces "scale.machines: all" with a description of the given cluster, and a
// note for the user. If the job specifies cores, speeds, network or latency, those values are kept.
func ExpandMachines(spec *job.Spec, c survey.Cluster) (override, note string) {
	s := scaleOf(spec, c)
	if spec.Has("scale.cores") {
		s.Cores = spec.Scale.Cores
	}
	if spec.Has("scale.network") {
		s.BitsPerSecond = spec.Scale.BitsPerSecond
	}
	if spec.Has("scale.latency") {
		s.Latency = spec.Scale.Latency
	}
	if spec.Has("scale.speeds") {
		s.Speeds = spec.Scale.Speeds
	}
	s.Adjust = spec.Scale.Adjust

	value := formatScale(s)
	found := c.String()
	if len(c.Slow) > 0 {
		found += "; " + c.SlowNote()
		if s.Machines < c.Workers() && s.Machines == c.Useful() {
			found += ", so the plan is for " + machines(s.Machines)
		}
	}
	return "scale=" + value, fmt.Sprintf("the job may use %s; instead of all machines, %s gives the same hash anywhere", found, remedy.Set("scale", remedy.Verbatim(value)))
}

// formatScale formats the "scale" section of a job, which describes a cluster, as one line of YAML.
func formatScale(s job.Scale) string {
	value := fmt.Sprintf("{machines: %d, network: %s, cores: %d", s.Machines, bitrate.Rate(s.BitsPerSecond), s.Cores)
	if len(s.Speeds) > 0 {
		value += ", speeds: " + strings.ReplaceAll(fmt.Sprint(s.Speeds), " ", ", ")
	}
	if s.Latency != job.DefaultLatency {
		value += ", latency: " + strings.Replace(s.Latency.String(), "µ", "u", 1)
	}
	if len(s.Adjust) > 0 {
		value += ", adjust: [" + strings.Join(s.Adjust, ", ") + "]"
	}
	return value + "}"
}

// scaleOf describes a real cluster in the form of a job's "scale" section. It includes only as many machines as the job
// allows.
func scaleOf(given *job.Spec, c survey.Cluster) job.Scale {
	s := job.Scale{Cores: c.Cores, BitsPerSecond: c.BitsPerSecond, Latency: cmp.Or(c.Latency, job.DefaultLatency)}
	most := min(c.Workers(), draft.MaxLanes)
	// Read the field directly: Workers.Max is also capped by the number of lanes, which a plan may change.
	if limit, ok := given.Value("workers.max").(int64); ok {
		most = min(most, int(limit))
	}
	s.Machines = min(max(c.Useful(), given.Workers.Min), most)

	if speeds := measuredSpeeds(c, most); survey.Uneven(speeds) {
		s.Machines, s.Speeds = most, roundSpeeds(speeds)
	}
	return s
}

// Resolution is the part of a [Result] that [ClusterNotes] needs.
type Resolution struct {
	job  *Fitted
	plan Scaling
}

// Resolution returns the part of the result that [ClusterNotes] needs. Another type can implement [Resolved] by
// embedding the returned value.
func (r *Result) Resolution() Resolution { return Resolution{r.Fitted, r.Scaling} }

// Resolved is implemented by types that embed a [Resolution], such as prepare.Job.
type Resolved interface {
	clusterNotes(given *job.Spec, c survey.Cluster) []string
	resolvedJob() *Fitted
}

func (r Resolution) resolvedJob() *Fitted { return r.job }

// ClusterNotes returns notes for the user on how well a fully configured job suits the workers that may run it,
// including estimated training times. The second argument is the job as the user wrote it. There are no notes if the
// workers are nil.
func ClusterNotes(j Resolved, given *job.Spec, workers *survey.Cluster) []string {
	if workers == nil {
		return nil
	}
	return j.clusterNotes(given, *workers)
}

func (r Resolution) clusterNotes(given *job.Spec, c survey.Cluster) []string {
	j := r.job
	s := scaleOf(given, c)
	s.Adjust = openSettings(given)
	notes := slices.Concat(j.differenceNotes(given, c, s), j.memoryWarnings(c))
	// Skip the time estimates: workers on one machine share cores and memory bandwidth, which the planner does not
	// model.
	if c.Source == survey.OneMachine {
		return notes
	}
	return append(notes, j.timeNotes(r.plan, c, s)...)
}

// differenceNotes returns a note if the job's "scale" section does not match the real cluster. The last argument is the
// section that would describe that cluster correctly.
func (j *Fitted) differenceNotes(given *job.Spec, c survey.Cluster, actual job.Scale) []string {
	s := j.Spec.Scale
	if s == nil {
		return nil
	}

	named := survey.Cluster{Cores: s.Cores, BitsPerSecond: s.BitsPerSecond, Latency: max(s.Latency, time.Nanosecond)}.Rounded()
	var differences []string
	if s.Machines > c.Workers() || s.Machines < min(actual.Machines, c.Useful()) {
		differences = append(differences, fmt.Sprint("machines: ", s.Machines))
	}
	if named.Cores != c.Cores {
		differences = append(differences, fmt.Sprint("cores: ", s.Cores))
	}
	if given.NeedsPlan() && !given.Has("scale.speeds") && survey.Uneven(measuredSpeeds(c, s.Machines)) && actual.Speeds != nil {
		differences = append(differences, "speeds: 1")
	}
	if c.Measured() && named.BitsPerSecond != c.BitsPerSecond {
		differences = append(differences, fmt.Sprint("network: ", bitrate.Rate(s.BitsPerSecond)))
	}
	if c.Latency > 0 && named.Latency != c.Latency {
		differences = append(differences, fmt.Sprint("latency: ", s.Latency))
	}
	if len(differences) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("cluster: scale has {%s}, but the job may use %s; to plan for them, use %s instead of these values",
		strings.Join(differences, ", "), c, remedy.Set("scale", remedy.Verbatim("{machines: all}")))}
}

// memoryWarnings returns a warning if too few workers of the cluster have the memory that the job's plan needs on each
// machine.
func (j *Fitted) memoryWarnings(c survey.Cluster) []string {
	if j.Spec.Scale == nil {
		return nil
	}

	planned := max(j.Spec.Scale.Planned, 1)
	need, enough := j.MinMemory((j.Spec.Lanes+planned-1)/planned), 0
	for _, bytes := range c.Memory {
		if bytes == 0 || float64(bytes) >= need {
			enough++
		}
	}
	if enough >= min(planned, c.Workers()) {
		return nil
	}
	return []string{fmt.Sprintf("warning: scale: the plan for %s needs about %.1f GB of memory on each machine, "+
		"but only %d of %d workers have that much; select larger workers with workers.labels",
		machines(planned), need/1e9, enough, c.Workers())}
}

// timeNotes returns notes with the job's estimated training time and number of machines, both as it is and with its
// settings adapted to the cluster. It also suggests LoRA if that would be much faster.
//
// All times are estimated with the workers' measured speeds. The suggested settings, however, are chosen for the
// cluster description in the last argument, which is what "machines: all" would expand to.
func (j *Fitted) timeNotes(plan Scaling, c survey.Cluster, planned job.Scale) []string {
	const hardlySooner = 0.95
	s := planned
	s.Speeds = measuredSpeeds(c, s.Machines)
	now := j.estimateUnchanged(s)
	if plan.choice != nil {
		now.seconds *= cmp.Or(plan.choice.allowance, 1)
	}
	note := fmt.Sprintf("cluster: of %s, the job would use %d, for an estimated %s", c, now.machines, numberfmt.Roughly(now.total()))
	base, soonest := j, now.seconds
	switch {
	case plan.choice != nil:
		base = plan.choice.base
		note += "; without scale, " + base.estimateUnchanged(s).duration() + j.earlyStopNote()
	// Suggest no plan for the cluster in two cases. A job with a "scale" section already has a plan, and a short job
	// would gain little from one.
	case j.Spec.Scale != nil || now.seconds < minSuggestedSeconds:
		return []string{note}
	default:
		all := newPlanner(j, planned).search()
		with := remedy.Set("scale.machines", "all")
		if all.adjusted != nil {
			with += " and " + remedy.Set("scale.adjust", all.named)
			all = *all.adjusted
		}
		if all.seconds > hardlySooner*now.seconds {
			note += "; a plan would save little time"
			break
		}
		note += "; with " + with + ", " + all.duration() + j.earlyStopNote()
		if sooner := now.total() / all.total(); sooner >= muchSooner {
			note += fmt.Sprintf(": %.1f times sooner, but that changes the result", sooner)
		}
		soonest = min(soonest, all.seconds)
	}
	return append([]string{note}, base.loraNotes(s, soonest)...)
}

// fewestMachines returns how many of the given machines the scheduler gives the job even if fewer would be faster.
func (j *Fitted) fewestMachines(s job.Scale) int {
	return max(min(max(j.Spec.Workers.Min, j.Spec.Workers.Prefer), j.Spec.Workers.Max, s.Machines), 1)
}

// estimateUnchanged estimates how many of the given machines the unchanged job would use, and how long it would take on
// them.
func (j *Fitted) estimateUnchanged(s job.Scale) (best choice) {
	least, most := j.fewestMachines(s), min(s.Machines, j.Spec.Workers.Max)
	// If the job already has a cluster plan, the scheduler uses the planned number of machines, provided that the plan
	// assumed at most twice the real bandwidth.
	if planned := j.Spec.Scale; planned != nil && planned.BitsPerSecond <= 2*s.BitsPerSecond {
		least = max(least, planned.Planned)
	}

	p := newPlanner(j, s)
	for n := min(least, most); n <= most; n++ {
		if c := p.unchanged(n); best.job == nil || placement.Score(c.seconds, n) < placement.Score(best.seconds, best.machines) {
			best = c
		}
	}
	return best
}

func (c choice) duration() string {
	return numberfmt.Roughly(c.total()) + " on " + machines(c.machines)
}

// loraNotes recommends LoRA if it would finish much sooner than full fine-tuning, whose estimated time is the last
// argument. Only language models get this note, because LoRA's quality was measured only for them. A small text
// classifier lost 8 points in a cluster plan with LoRA.
func (j *Fitted) loraNotes(s job.Scale, seconds float64) []string {
	models := j.Spec.Pretrained
	if len(models) != 1 || models[0].Mode != pretrained.Full || j.Spec.Data.Format != "language" || seconds < minSuggestedSeconds {
		return nil
	}
	d := &draft.Draft{Spec: j.Spec}
	d.Replace(models[0].Path+".mode", "lora")
	d.Replace("groups", nil) // The groups may refer to parameters that LoRA freezes.
	lora, err := j.variant(d)
	if err != nil { // Not every model supports adapters.
		return nil
	}

	c := lora.estimateUnchanged(s)
	if j.Spec.Scale != nil {
		c = newPlanner(lora, s).fastest()
	}
	if seconds < muchSooner*c.seconds {
		return nil
	}
	return []string{fmt.Sprintf("cluster: LoRA sends far less, and would take an estimated %s; %s selects it, which changes the result",
		c.duration(), remedy.Set("model.mode", "lora"))}
}
