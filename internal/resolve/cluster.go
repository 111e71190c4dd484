package resolve

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	numberfmt "github.com/lockstep-ml/lockstep/internal/base/number"
	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/perf/bitrate"
	"github.com/lockstep-ml/lockstep/internal/perf/placement"
	"github.com/lockstep-ml/lockstep/internal/perf/survey"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/pretrained"
)

// A job and a real cluster. Only "machines: all" lets the cluster change a job, and it does so before the first
// stage, by an override that the user can repeat. Everything else here only writes notes.

// RefuseAllMachines returns an error for a job whose "machines: all" no cluster has replaced.
func RefuseAllMachines(spec *job.Spec) error {
	if !spec.AllMachines() {
		return nil
	}
	return spec.Explain(nn.Error{Path: "scale.machines", Msg: "is all, which needs a running cluster: submit or validate it there as a single job, or name a number of machines"})
}

// ExpandMachines returns the override that replaces "machines: all" by a cluster, and a note for the user.
// The cores, speeds, network and latency that the job names stay.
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

// formatScale returns the value of the field scale in one line.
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

// scaleOf returns the field scale for as much of a cluster as a job allows.
func scaleOf(given *job.Spec, c survey.Cluster) job.Scale {
	s := job.Scale{Cores: c.Cores, BitsPerSecond: c.BitsPerSecond, Latency: cmp.Or(c.Latency, job.DefaultLatency)}
	most := min(c.Workers(), draft.MaxLanes)
	if limit, ok := given.Value("workers.max").(int64); ok { // Workers.Max is also bounded by the lanes, which a plan changes
		most = min(most, int(limit))
	}
	s.Machines = min(max(c.Useful(), given.Workers.Min), most)

	version := defaults.Of(given).Version
	if given.Scale != nil { // without it, a job may only seem resolved
		version = markOf(given).Version
	}
	if speeds := measuredSpeeds(c, most); survey.Uneven(speeds) && version.Table().PlansSpeeds {
		s.Machines, s.Speeds = most, roundSpeeds(speeds)
	}
	return s
}

// Resolution is what [ClusterNotes] needs of a Result.
type Resolution struct {
	job  *Fitted
	plan Scaling
}

// Resolution returns the part of the result that a Resolved embeds.
func (r *Result) Resolution() Resolution { return Resolution{r.Fitted, r.Scaling} }

// Resolved is a type that embeds a Resolution, as prepare.Job does.
type Resolved interface {
	clusterNotes(given *job.Spec, c survey.Cluster) []string
}

// ClusterNotes compares a job and its plan with the workers that it may use, which may be nil. given is the job as the user wrote it.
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
	if c.Source == survey.OneMachine { // its workers share the cores and the memory bus, which plans do not model
		return notes
	}
	return append(notes, j.timeNotes(r.plan, c, s)...)
}

// differenceNotes says that the field scale describes other machines than c, whose own scale is actual.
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

// memoryWarnings says that a plan counts on workers that cannot hold their lanes.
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
	return []string{fmt.Sprintf("warning: scale: the plan for %s needs about %.1f GB of memory on each, which %d of %d workers have; select larger workers with workers.labels",
		machines(planned), need/1e9, enough, c.Workers())}
}

// timeNotes gives the machines and the time of a job with and without a plan, and with LoRA if that is much sooner.
// The times count on the measured speeds, while a plan gets those of planned.
func (j *Fitted) timeNotes(plan Scaling, c survey.Cluster, planned job.Scale) []string {
	const hardlySooner = 0.95
	s := planned
	s.Speeds = measuredSpeeds(c, s.Machines)
	now := j.asItIs(s)
	note := fmt.Sprintf("cluster: of %s, the job would use %d, for an estimated %s", c, now.machines, numberfmt.Roughly(now.seconds))
	base, soonest := j, now.seconds
	switch {
	case plan.choice != nil:
		base = plan.choice.base
		note += "; without scale, " + base.asItIs(s).duration() + j.earlyStopNote()
	case j.Spec.Scale != nil || now.seconds < minSuggestedSeconds: // there is no plan to compare, or little to gain
		return []string{note}
	default:
		all := newPlanner(j, planned).search()
		with := remedy.Set("scale.machines", "all")
		if all.adjusted != nil {
			with += " and " + remedy.Set("scale.adjust", all.named)
			all = *all.adjusted
		}
		all.seconds = newPlanner(j, s).seconds(all.job.Cost(), all.machines)
		if all.seconds > hardlySooner*now.seconds {
			note += "; a plan would save little time"
			break
		}
		note += "; with " + with + ", " + all.duration() + j.earlyStopNote()
		if now.seconds >= muchSooner*all.seconds {
			note += fmt.Sprintf(": %.1f times sooner, but that changes the result", now.seconds/all.seconds)
			if all.qualityRisk() != "" {
				note += " and may lose quality"
			}
		}
		soonest = min(soonest, all.seconds)
	}
	return append([]string{note}, base.loraNotes(s, soonest)...)
}

// asItIs estimates the job on some machines without a new plan.
func (j *Fitted) asItIs(s job.Scale) (best choice) {
	least, most := max(j.Spec.Workers.Min, j.Spec.Workers.Prefer, 1), min(s.Machines, j.Spec.Workers.Max)
	if planned := j.Spec.Scale; planned != nil && planned.BitsPerSecond <= 2*s.BitsPerSecond { // the scheduler trusts such a plan
		least = max(least, planned.Planned)
	}

	p, cost := newPlanner(j, s), j.Cost()
	for n := min(least, most); n <= most; n++ {
		seconds := p.seconds(cost, n)
		if best.job == nil || placement.Score(seconds, n) < placement.Score(best.seconds, best.machines) {
			best = choice{variant: variant{machines: n}, job: j, seconds: seconds}
		}
	}
	return best
}

func (c choice) duration() string {
	return numberfmt.Roughly(c.seconds) + " on " + machines(c.machines)
}

// loraNotes recommends LoRA if it would finish much sooner than full fine-tuning, which takes some seconds.
// Its quality is measured only for language models; a plan with it cost a small text classifier 8 points.
func (j *Fitted) loraNotes(s job.Scale, seconds float64) []string {
	models := j.Spec.Pretrained
	if len(models) != 1 || models[0].Mode != pretrained.Full || j.Spec.Data.Format != "language" || seconds < minSuggestedSeconds {
		return nil
	}
	d := &draft.Draft{Spec: j.Spec}
	d.Replace(models[0].Path+".mode", "lora")
	d.Replace("groups", nil) // they may name parameters that LoRA freezes
	lora, err := j.variant(d)
	if err != nil { // not every model takes adapters
		return nil
	}

	c := lora.asItIs(s)
	if j.Spec.Scale != nil {
		c = newPlanner(lora, s).best()
	}
	if seconds < muchSooner*c.seconds {
		return nil
	}
	return []string{fmt.Sprintf("cluster: LoRA sends far less, and would take an estimated %s; %s selects it, which changes the result",
		c.duration(), remedy.Set("model.mode", "lora"))}
}
